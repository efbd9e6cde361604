package survey

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// WarnAltered reports what only an operator can settle: disks that were resized by hand, and networks and pools that
// won't return after a reboot.
func WarnAltered(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if len(given.Options.Asks) > 0 {
		return
	}
	for _, h := range hosts.All {
		if !h.Reachable || h.Spec == nil {
			continue
		}
		for _, d := range given.Observed.ResizedDisks(given.State, h.Address(), h.Observed) {
			if given.Owns(d.Address()) && given.Chooses(d.Address()) {
				warnResized(given, out, h, d)
			}
		}
		for _, lapse := range h.Observed.ComingLapses(given.State.ClusterID) {
			if !given.IsTenant() {
				warnOfDrift(given, out, "boot", plan.Message{Code: plan.CodeNoAutostart, Address: h.Address(),
					Source: h.Spec.Source, Summary: fmt.Sprintf("on %s %s", h.Name(), lapse),
					Detail: []string{"Its guests couldn't start then. To mend it: " + lapse.Fix(h.Spec.URI)}})
			}
		}
	}
}

// warnOfDrift appends a warning that counts as unreached, unless the settings ignore that kind of drift.
func warnOfDrift(given *input.Given, out *draft.Draft, kind string, m plan.Message) {
	m.Unreached = given.State.Settings.Drift[kind] != state.DriftIgnore
	out.Warn(m)
}

// warnResized reports a disk whose size the plan doesn't catch up with.
func warnResized(given *input.Given, out *draft.Draft, h *fleet.Host, d observed.ResizedDisk) {
	m := plan.Message{Code: plan.CodeDiskSize, Address: d.Address(), Summary: fmt.Sprintf("%s: %s", d.Address(), d)}
	var wantedMiB int64
	var keep string
	if v := given.Index.Volumes[d.Address()]; v != nil {
		m.Source, wantedMiB, keep = v.Source, int64(v.Size), fmt.Sprintf(`write size = "%dMiB"`, d.RealMiB)
	} else if in := given.Index.Instances[d.Address()]; in != nil && !isRootReplaced(out, d) {
		m.Source = in.Source
		wantedMiB, keep = adviseFlavor(given, in, d)
	} else {
		return
	}
	switch {
	case wantedMiB > d.MiB() && wantedMiB >= d.RealMiB:
		return
	case d.RealMiB > d.MiB():
		m.Detail = []string{"To keep that size, " + keep + ". The disk stays as it is: novaplan never shrinks one."}
	case given.IsTenant():
		m.Detail = []string{"What lay beyond its new end is lost. Ask the fleet's operators to grow it again."}
	default:
		m.Detail = []string{
			"What lay beyond its new end is lost, unless a backup has it.", "To grow it again: " + growCommand(h, d),
		}
	}
	warnOfDrift(given, out, "size", m)
}

// adviseFlavor returns the size that its flavor wants for an instance's disk, and the edit that keeps the real one.
func adviseFlavor(given *input.Given, in *spec.Instance, d observed.ResizedDisk) (wantedMiB int64, keep string) {
	size, attribute := given.SizeOf(in), d.Role
	wantedMiB = map[string]int64{"root": size.DiskMiB, "ephemeral": size.EphemeralMiB, "swap": size.SwapMiB}[d.Role]
	if d.Role == "root" {
		attribute = "disk"
	}
	keep = fmt.Sprintf(`write %s = "%dMiB" in %s, or in a copy of it for this instance`,
		attribute, d.RealMiB, in.Flavor)
	if in.Flavor.IsDerived() && d.Role == "root" {
		keep = fmt.Sprintf(`write disk = "%dMiB" in %s`, d.RealMiB, in.Address)
	} else if in.Flavor.IsDerived() {
		keep = fmt.Sprintf(`write %s = "%dMiB" in its flavor, or in a copy of it for this instance`, d.Role, d.RealMiB)
	}
	if in.Ignores("flavor") {
		return 0, keep + ", and take flavor out of ignore_changes"
	}
	return wantedMiB, keep
}

func isRootReplaced(out *draft.Draft, d observed.ResizedDisk) bool {
	return d.Role == "root" && out.RebuildsOrRestores(d.Address())
}

// growCommand returns the command that gives a disk its recorded size.
func growCommand(h *fleet.Host, d observed.ResizedDisk) string {
	virsh, file := "virsh -c "+advise.Quote(h.Spec.URI), advise.Quote(d.Path)
	if domain := findDomain(h, d.Owner); domain != nil && domain.Power.Active() {
		return fmt.Sprintf("%s blockresize %s %s %dM", virsh, advise.Quote(domain.Name), file, d.MiB())
	}
	return fmt.Sprintf("%s vol-resize %s %dM", virsh, file, d.MiB())
}

// findDomain returns the domain of an instance on a host, or nil. in may be nil.
func findDomain(h *fleet.Host, in *state.Instance) *observed.Domain {
	for i := 0; in != nil && i < len(h.Observed.Domains); i++ {
		if h.Observed.Domains[i].UUID == in.UUID {
			return &h.Observed.Domains[i]
		}
	}
	return nil
}
