package drift

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Kind is a kind of difference. Its value is the word that the settings use.
type Kind string

// The kinds of difference.
const (
	Stopped    Kind = "stopped"    // a guest that should run is off
	Autostart  Kind = "autostart"  // an adopted guest that had autostart has been off since its host booted
	Crashed    Kind = "crashed"    // a guest that should run crashed
	Saved      Kind = "saved"      // a guest that should run has its memory saved on its host
	Paused     Kind = "paused"     // a guest that should run has its vCPUs stopped
	IOError    Kind = "io_error"   // the same, because it couldn't write to its disk
	Running    Kind = "running"    // a guest that was left off runs
	Redefined  Kind = "redefined"  // a domain isn't defined as recorded
	Renamed    Kind = "renamed"    // a domain has another name
	Missing    Kind = "missing"    // a domain is gone from its host
	Image      Kind = "image"      // the backing file of a disk is gone
	Claim      Kind = "claim"      // our claim is gone from a host, or another cluster claims it
	Unfinished Kind = "unfinished" // approved work could not be completed
	Backup     Kind = "backup"     // the last backup of an instance is older than its block says
	Window     Kind = "window"     // a resize was not confirmed in time
	Elsewhere  Kind = "elsewhere"  // a domain is on another host than recorded
	Unknown    Kind = "unknown"    // a domain with our stamp that the record doesn't know
	Disk       Kind = "disk"       // a disk's file is gone
	Size       Kind = "size"       // a disk was grown or shrunk by hand
	Pool       Kind = "pool"       // a pool that has disks of ours is gone
	Network    Kind = "network"    // a bridge or libvirt network that guests are plugged into is gone
	Boot       Kind = "boot"       // a network or pool of guests won't return after its host's reboot
	Host       Kind = "host"       // a host doesn't answer, or as another machine
)

// AutostartOn is the kind of a guest that novaplan built, and that libvirt would start with its host. It is mended by
// default although somebody has meant it, because the guest could come to run on two hosts.
const AutostartOn Kind = "autostart_on"

// treatment describes how a kind of difference is handled.
type treatment struct {
	kind Kind
	// defaultPolicy applies if the settings name no policy. A difference is repaired by default if the guest does not
	// notice, and if the repair undoes nothing that an operator may have done on purpose.
	defaultPolicy state.DriftPolicy
	// codes are the reasons of the changes that repair it. There are none if no operation does.
	codes      []string
	reportOnly bool // the settings cannot ask for a repair
}

// kinds lists every kind, in the order of display.
var kinds = []treatment{
	{kind: Stopped, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonFoundStopped}},
	{kind: Autostart, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonFoundRebooted}},
	{kind: Crashed, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonFoundCrashed}},
	{kind: Saved, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonFoundSaved}},
	{kind: Paused, defaultPolicy: state.DriftReport, codes: []string{plan.ReasonFoundPaused}},
	{kind: IOError, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonFoundIOError}},
	{kind: Running, defaultPolicy: state.DriftReport, codes: []string{plan.ReasonFoundRunning}},
	{kind: Redefined, defaultPolicy: state.DriftReport, codes: []string{plan.ReasonFoundChanged}},
	{kind: AutostartOn, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonFoundAutostart}},
	{kind: Renamed, defaultPolicy: state.DriftMend},
	{kind: Missing, defaultPolicy: state.DriftReport, codes: []string{plan.ReasonFoundMissing}},
	{kind: Image, defaultPolicy: state.DriftReport, codes: []string{plan.ReasonFoundNoFile}},
	{kind: Claim, defaultPolicy: state.DriftReport, codes: []string{plan.ReasonFoundUnclaimed}},
	{kind: Unfinished, defaultPolicy: state.DriftMend},
	{kind: Backup, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonBackup}},
	{kind: Window, defaultPolicy: state.DriftMend, codes: []string{plan.ReasonWindow}},
	{kind: Elsewhere, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Unknown, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Disk, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Size, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Pool, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Network, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Boot, defaultPolicy: state.DriftReport, reportOnly: true},
	{kind: Host, defaultPolicy: state.DriftReport, reportOnly: true},
}

// Kinds lists all kinds.
func Kinds() []Kind {
	all := make([]Kind, len(kinds))
	for i := range kinds {
		all[i] = kinds[i].kind
	}
	return all
}

// PolicyOf returns the policy for a kind of difference: the one in the settings, or else the default. A kind that
// cannot be repaired is at most reported.
func PolicyOf(s state.Settings, kind Kind) state.DriftPolicy {
	for i := range kinds {
		if k := &kinds[i]; k.kind == kind {
			policy, ok := s.Drift[string(kind)]
			if !ok || k.reportOnly && policy == state.DriftMend {
				return k.defaultPolicy
			}
			return policy
		}
	}
	return state.DriftReport
}

// PolicyFor is PolicyOf for one instance. Its on_poweroff, on_crash and on_io_error take precedence over the settings.
func PolicyFor(st state.State, kind Kind, a spec.Address) state.DriftPolicy {
	if st.Desired != nil {
		if in := st.Desired.Index.Instances[a]; in != nil {
			if policy, ok := instancePolicy(in, kind); ok {
				return policy
			}
		}
	}
	return PolicyOf(st.Settings, kind)
}

func instancePolicy(in *spec.Instance, kind Kind) (policy state.DriftPolicy, ok bool) {
	switch kind {
	case Stopped:
		policy, ok = whenOff[in.OnPoweroff]
	case Crashed:
		policy, ok = whenOff[in.OnCrash]
	case IOError:
		policy, ok = whenStalled[in.OnIOError]
	}
	return policy, ok
}

var whenStalled = map[spec.WhenStalled]state.DriftPolicy{
	spec.StalledResume: state.DriftMend, spec.StalledLeave: state.DriftReport,
}

var whenOff = map[spec.WhenOff]state.DriftPolicy{
	spec.OffRestart: state.DriftMend, spec.OffStop: state.DriftReport, spec.OffLeave: state.DriftIgnore,
}

// Check validates the drift policies of the settings. It returns the first error in order of kind.
func Check(policies map[string]state.DriftPolicy) error {
	for _, name := range slices.Sorted(maps.Keys(policies)) {
		policy := policies[name]
		i := slices.IndexFunc(kinds, func(k treatment) bool { return string(k.kind) == name })
		switch {
		case i < 0:
			return fmt.Errorf("drift of %q: there is no such kind, but %s", name, kindNames())
		case policy != state.DriftMend && policy != state.DriftReport && policy != state.DriftIgnore:
			return fmt.Errorf("drift of %s: %q: want mend, report or ignore", name, policy)
		case kinds[i].reportOnly && policy == state.DriftMend:
			return fmt.Errorf("drift of %s can't be mended, only reported or ignored", name)
		}
	}
	return nil
}

func kindNames() string {
	all := make([]string, len(kinds))
	for i := range kinds {
		all[i] = string(kinds[i].kind)
	}
	return strings.Join(all, ", ")
}

// Unrepaired returns the reason codes of the changes that the drift controller does not make, for
// plan.Options.Leave.
func Unrepaired(s state.Settings) []string {
	return codesWithPolicy(s, func(p state.DriftPolicy) bool { return p != state.DriftMend })
}

// Ignored returns the reason codes of the changes that even a manual apply leaves out.
func Ignored(s state.Settings) []string {
	return codesWithPolicy(s, func(p state.DriftPolicy) bool { return p == state.DriftIgnore })
}

func codesWithPolicy(s state.Settings, which func(state.DriftPolicy) bool) []string {
	var all []string
	for i := range kinds {
		if which(PolicyOf(s, kinds[i].kind)) {
			all = append(all, kinds[i].codes...)
		}
	}
	return all
}

func codesOf(kind Kind) []string {
	for i := range kinds {
		if kinds[i].kind == kind {
			return kinds[i].codes
		}
	}
	return nil
}

// KindOf returns the kind of difference that a change with this reason code repairs.
func KindOf(code string) Kind {
	if code == plan.ReasonSiteStart { // It is not among the codes, because no policy leaves it out.
		return Stopped
	}
	for i := range kinds {
		if slices.Contains(kinds[i].codes, code) {
			return kinds[i].kind
		}
	}
	return Unfinished
}
