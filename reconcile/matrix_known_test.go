package reconcile_test

// knownTrials is the number of trials in knownFindings. Never raise it: mend the fault instead.
const knownTrials = 8

// knownFindings lists the trials that are safe, but break the rule that one fault ends by itself or names its remedy.
var knownFindings = []struct {
	why     string
	finding finding
	trials  []string
}{
	{
		"The host returns with an adopted guest's definition on the new disks, which are in the trash. Nothing can " +
			"tell which disks the guest wrote last, so it stays off, and the plan asks for `virsh edit`.",
		unconverged, []string{
			"restore an adopted guest/host dies/backup rebuild:firmware",
			"restore an adopted guest/host dies/backup rebuild:start",
			"restore an adopted guest/host dies/backup rebuild:booted",
			"go back to a snapshot/host dies/backup rebuild:firmware",
			"go back to a snapshot/host dies/backup rebuild:start",
			"go back to a snapshot/host dies/backup rebuild:booted",
			"revert a restore/host dies/rebuilt revert:start",
			"revert a restore/host dies/rebuilt revert:booted",
		},
	},
}
