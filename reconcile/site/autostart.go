package site

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// switchAutostartOff takes libvirt's autostart from the guests that are to stay off, and returns those that still have
// it. A guest with a server keeps it, or nothing might be left to start the site. isDue is set while another attempt is
// worth waiting for.
func (s *shutdown) switchAutostartOff(ctx context.Context, st state.State) (left []state.SiteProblem, isDue bool) {
	for _, h := range s.hosts {
		r := h.last.Load()
		for _, d := range r.domains {
			n, key := s.guests[d.UUID], copyKey{h, d.UUID}
			if !d.Autostart || n == nil || d.Stamp != nil && d.Stamp.Cluster != st.ClusterID {
				continue
			}
			if n.isServer {
				left = append(left, newProblem(n.in.Address, state.SiteAutostart,
					"it keeps its autostart, because it carries a server"))
				continue
			}
			left = append(left, newProblem(n.in.Address, state.SiteAutostart,
				"its autostart couldn't be switched off, so it starts when %s boots", h.name))
			tries := s.switches[key]
			if !r.isSilent() && time.Since(tries.last) >= pressInterval {
				tries = attempts{tries.count + 1, time.Now()}
				s.switches[key] = tries
				s.tasks.Go(func() { _ = r.conn.SetAutostart(ctx, d.UUID, false) }) // The next reading shows the result.
			}
			isDue = isDue || !r.isSilent() && tries.count <= maxSwitches
		}
	}
	return left, isDue
}

// maxSwitches is how many failed attempts to switch a guest's autostart off a shutdown waits for.
const maxSwitches = 3

type attempts struct {
	count int
	last  time.Time
}

// switchAutostartOn undoes switchAutostartOff on a host that is back, and reports whether it has.
func (m *Manager) switchAutostartOn(ctx context.Context, host spec.Address, domains []hypervisor.Domain) bool {
	isWanted := func(st state.State, d *hypervisor.Domain) bool {
		in, ok := st.Instances.Get(string(d.Stamp.Address))
		if !ok || in.UUID != d.UUID || in.Host != host || in.Phase != state.Active || st.Site.Holds() {
			return false
		}
		if !st.ControlsAutostart(in) { // Only a move of an adopted guest relies on the autostart being off.
			return in.Found.Autostart && (st.Busy(in.Address) == nil || st.Busy(in.Address).Action != state.Migrate)
		}
		return st.WantsAutostart(in) && st.Busy(in.Address) == nil // The controller sees to it after an operation.
	}
	isDone := true
	for i := range domains {
		d := &domains[i]
		if d.Autostart || d.Stamp == nil || !isWanted(m.state(), d) {
			continue
		}
		h, err := m.env.OpenClaimed(ctx, m.state(), host)
		if in, ok := m.state().Instances.Get(string(d.Stamp.Address)); ok && err == nil {
			err = disk.CheckImagesWhole(ctx, h, in)
		}
		if err == nil {
			var holds bool
			holds, err = m.env.ChangeWhile(func(st state.State) bool { return isWanted(st, d) },
				func() error { return h.SetAutostart(ctx, d.UUID, true) })
			if !holds && err == nil {
				err = h.SetAutostart(ctx, d.UUID, false)
			}
		}
		isDone = isDone && (err == nil || errors.Is(err, disk.ErrImage)) // It returns with the image.
	}
	return isDone
}
