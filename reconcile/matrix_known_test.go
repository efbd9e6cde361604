package reconcile_test

// knownTrials is the number of trials in knownFindings. Never raise it: mend the fault instead.
const knownTrials = 15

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
	{
		"A shared copy may be all that is left of a dead host's disk. The record has no place for a file that is " +
			"neither in use nor trash, so only a warning names it.",
		leak, []string{
			"other pools/host dies/move-disks:decided:2",
			"other pools/host dies/move-disks:switch:2",
			"other pools for what is off/host dies/move-disks:decided",
			"other pools for what is off/host dies/move-disks:switch",
		},
	},
	{
		"The record doesn't say whether the operation has made the volume's file or found it, so an empty file stays.",
		leak, []string{
			"attach/host dies/create-volume:label",
			"create with a volume/host dies/create-volume:label",
			"drain, grow and attach/host dies/create-volume:label",
		},
	},
}
