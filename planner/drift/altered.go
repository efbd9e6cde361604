package drift

import (
	"fmt"
	"path"

	"github.com/novaplan/novaplan/planner/observed"
)

// findAlterations reports the disks that were resized by hand, and those whose backing file is gone.
func (f *finder) findAlterations() {
	fleet := f.Shared
	if fleet == nil {
		fleet = &observed.Fleet{}
	}
	if !fleet.HasAlterations(f.seen) {
		return
	}
	for _, d := range fleet.ResizedDisks(f.State, f.host, f.seen) {
		if d.Owner == nil || f.isStable(d.Owner) {
			f.add(Size, d.Address(), d.Role, d.String())
		}
	}
	for _, a := range f.State.Residents(f.host) {
		in, ok := f.State.Instances.Get(string(a))
		if !ok || in.Host != f.host || !f.isStable(in) {
			continue
		}
		for _, d := range in.Disks {
			if base := fleet.LostBase(f.seen, d); base != "" {
				f.add(Image, a, d.Path, fmt.Sprintf("the backing file of its %s disk is gone, so it couldn't start: %s",
					d.Role, path.Base(base)))
			}
		}
	}
}

// findLapses reports the networks and pools that the guests will lack after the host's reboot.
func (f *finder) findLapses() {
	for _, lapse := range f.seen.ComingLapses(f.State.ClusterID) {
		message := lapse.String()
		if f.spec != nil {
			message += ": " + lapse.Fix(f.spec.URI)
		}
		f.add(Boot, f.host, lapse.Kind+" "+lapse.Name, message)
	}
}

// describeMissingNetwork tells a libvirt network that is only stopped from what is gone.
func (f *finder) describeMissingNetwork(network missingNetwork, guests int) string {
	if lapse := f.seen.LapseOfNetwork(network.libvirt); network.libvirt != "" && lapse != nil && f.spec != nil {
		return fmt.Sprintf("%s, with %d of our guests plugged into it: %s", lapse, guests, lapse.Fix(f.spec.URI))
	}
	return fmt.Sprintf("%s is gone, with %d of our guests plugged into it", network.subject, guests)
}
