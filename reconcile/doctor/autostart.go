package doctor

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// checkAutostart warns if a host has guests with autostart, and systemd wouldn't start libvirt at boot. A socket starts
// the daemon only when somebody connects.
func (c *checker) checkAutostart(ctx context.Context, s *spec.Host, h hypervisor.Files) []planner.Check {
	if c.Observed == nil || c.Observed.Hosts[s.Address] == nil ||
		!slices.ContainsFunc(c.Observed.Hosts[s.Address].Domains, func(d observed.Domain) bool { return d.Autostart }) {
		return nil
	}
	finds := func(dirs ...string) (bool, error) {
		var paths []string
		for _, dir := range dirs {
			paths = append(paths, dir+"/libvirtd.service", dir+"/virtqemud.service")
		}
		found, err := h.StatFiles(ctx, paths)
		return len(found) > 0, err
	}
	const units, wanted = "/usr/lib/systemd/system", "/multi-user.target.wants"
	if isEnabled, err := finds("/etc/systemd/system"+wanted, units+wanted); isEnabled {
		return []planner.Check{newCheck(s, "autostart", planner.CheckOK, "libvirt starts at boot", "")}
	} else if err != nil {
		return nil
	}
	if isInstalled, _ := finds(units); !isInstalled { // The host has another init system.
		return nil
	}
	return []planner.Check{newCheck(s, "autostart", planner.CheckWarning,
		"libvirt doesn't start at boot, so guests with autostart stay off until somebody connects to it",
		c.advice(s).Enable(distro.QEMU))}
}
