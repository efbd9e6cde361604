package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// checkShares checks the pools that some host has found to be open to all its users.
func (e exposures) checkShares() {
	var paths []string
	hostsOf := map[string][]*fleet.Host{}
	for _, h := range e.hosts.All {
		for i := 0; h.Reachable && i < len(h.Observed.Safeguards.OpenPools); i++ {
			dir := h.Observed.Safeguards.OpenPools[i]
			if hostsOf[dir] == nil {
				paths = append(paths, dir)
			}
			hostsOf[dir] = append(hostsOf[dir], h)
		}
	}
	for _, dir := range paths {
		e.checkShare(dir, hostsOf[dir])
	}
}

func (e exposures) checkShare(dir string, hosts []*fleet.Host) {
	isHere := func(p spec.Pool) bool { return spec.CanonicalPath(p.Path) == spec.CanonicalPath(dir) }
	isUsed := slices.ContainsFunc(e.given.State.PoolsInUse(), func(p state.Pool) bool { return p.Dir() == dir })
	m, isNew := plan.Message{Address: hosts[0].Address()}, !isUsed
	accept := "To accept the risk, declare it in a pool block with allow_world_readable = true."
	if at := slices.IndexFunc(e.given.Spec.Pools, isHere); at >= 0 {
		p := &e.given.Spec.Pools[at]
		if p.AllowWorldReadable {
			return
		}
		m.Address, m.Source, accept = p.Address, p.Source, "To accept the risk, write allow_world_readable = true."
	} else if !isUsed && (len(e.given.Spec.Pools) > 0 || len(e.given.Spec.Instances) == 0) {
		return // It is the default pool, and nothing goes there.
	}
	if at := slices.IndexFunc(e.base.Pools, isHere); at >= 0 {
		isNew = e.base.Pools[at].AllowWorldReadable
	}
	names := make([]string, len(hosts))
	for i, h := range hosts {
		names[i] = h.Name()
	}
	m.Summary = fmt.Sprintf("the share %s is open to the anonymous user: if it squashes root, every user of %s can "+
		"read and change its disks", dir, phrase.List(names, phrase.MaxNames))
	m.Detail = []string{
		fmt.Sprintf("On its server, export it with anonuid=%[1]s and without all_squash, and give it to that user: "+
			"`chown -R %[1]s FOLDER && chmod -R o= FOLDER`. If the pool is shared and in use, raise its generation.",
			hosts[0].Observed.QEMUUser),
		accept,
	}
	e.report(isNew, m)
}

// checkFolders checks the folders and USB devices that guests get of their hosts.
func (e exposures) checkFolders() {
	for i := range e.given.Spec.Instances {
		in := &e.given.Spec.Instances[i]
		for _, d := range in.Devices {
			for _, h := range e.hostsOf(in) {
				if d.Folder != "" && !d.AllowSetuid && !d.ReadOnly {
					e.checkFolder(in, d, h)
				} else if h.Reachable {
					e.checkFit(in, d, h)
				}
			}
		}
	}
}

// checkFit refuses a new device that its host can't give as the block asks, and warns of one that the guest has.
func (e exposures) checkFit(in *spec.Instance, d spec.Device, h *fleet.Host) {
	unfit, isUnfit := h.Observed.Safeguards.Devices[d]
	if !isUnfit || !e.given.Owns(in.Address) {
		return
	}
	m := plan.Message{Code: plan.CodeHardware, Address: in.Address, Source: in.Source, Detail: []string{unfit.Cure}}
	if have, ok := e.given.State.Instances.Get(string(in.Address)); ok &&
		slices.Contains(have.Setup.OrNone().Devices, d) {
		m.Summary = fmt.Sprintf("%s can't start again on %s: %s", in.Address, h.Name(), unfit.Why)
		e.out.WarnUnreached(m)
	} else if len(e.given.Options.Asks) == 0 {
		m.Summary, m.Blocks = fmt.Sprintf("%s can't get %s on %s: %s", in.Address, d, h.Name(), unfit.Why), true
		e.out.Fail(m)
	}
}

// hostsOf returns the hosts on which a guest with devices is, or may come to be.
func (e exposures) hostsOf(in *spec.Instance) []*fleet.Host {
	address := in.Host
	if have, ok := e.given.State.Instances.Get(string(in.Address)); ok {
		address = have.Host
	}
	if h := e.hosts.Get(address); h != nil {
		return []*fleet.Host{h}
	}
	return e.hosts.All
}

func (e exposures) checkFolder(in *spec.Instance, d spec.Device, h *fleet.Host) {
	isSame := func(was spec.Device) bool { return was.Folder == d.Folder && !was.AllowSetuid && !was.ReadOnly }
	have, _ := e.given.State.Instances.Get(string(in.Address))
	was := e.given.Base().Index.Instances[in.Address]
	isNew := (was == nil || !slices.ContainsFunc(was.Devices, isSame) || have == nil && was.Host != in.Host) &&
		(have == nil || !slices.ContainsFunc(have.Setup.OrNone().Devices, isSame))
	lax := observed.LaxFolder{Unread: "the host doesn't answer"}
	if h.Reachable {
		lax = h.Observed.Safeguards.Folders[d.Folder]
	}
	if lax == (observed.LaxFolder{}) || !h.Reachable && !isNew {
		return
	}
	const accept = "To trust the guest with its host, write allow_setuid = true in the device block."
	m := plan.Message{Address: in.Address, Source: in.Source}
	if lax.Unread != "" {
		m.Summary = fmt.Sprintf("%s may be able to plant a setuid program in %s on %s, whose mounts are unknown: %s",
			in.Address, d.Folder, h.Name(), lax.Unread)
		m.Detail = []string{"`novaplan doctor` checks the host. " + accept}
		e.report(isNew, m)
		return
	}
	mend := "mount -o remount,bind,nosuid,nodev " + advise.Quote(lax.Mount)
	if len(lax.Mount) < len(d.Folder) {
		mend = fmt.Sprintf("mount -o rbind,nosuid,nodev %[1]s %[1]s", advise.Quote(d.Folder))
	}
	m.Summary = fmt.Sprintf("%s can plant %s in %s on %s, because %s isn't mounted %s", in.Address,
		map[string]string{"nosuid": "a setuid program", "nodev": "a device file"}[lax.Lacks],
		d.Folder, h.Name(), lax.Mount, lax.Lacks)
	m.Detail = []string{"Run `" + mend + "` there, and put that mount into /etc/fstab.", accept}
	e.report(isNew && lax.Lacks == "nosuid", m)
}
