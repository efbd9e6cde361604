package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// legacyGuests is how many guests that were made by hand exist at a time.
const legacyGuests = 2

// legacyMiB is the memory of those guests, which their blocks name.
const legacyMiB = 512

// defineLegacyGuest defines a guest by hand, with a qcow2 and a raw disk, and gives it a block. Where there are
// replicas, most have two qcow2 disks instead. It returns nil if the chosen host's storage hangs or is full.
func (s *simulation) defineLegacyGuest() *legacyGuest {
	w, host := s.workload.storage, hostName(s.random.IntN(hostCount))
	g := &legacyGuest{name: fmt.Sprint("old", len(w.legacy)), wanted: true, power: spec.Stopped, host: host}
	if !s.hasRoom(host, state.Size{VCPUs: 1, MemoryMiB: legacyMiB}) {
		g.crowded = host
	}
	ctx, h, pool := context.Background(), s.world.OpenDirect(host), hypervisor.Pool{Path: legacyFolder}
	domain := g.name
	if s.workload.fromNova {
		domain = fmt.Sprintf("instance-%08x", len(w.legacy))
		pool.Path = "/var/lib/nova/instances/" + sim.ForeignUUID(host, domain)
	}
	_, err := h.EnsurePool(ctx, pool)
	var disks []string
	data := hypervisor.VolumeSpec{Name: g.name + "-data.img", Format: "raw", Bytes: 8 << 10}
	if s.replicas.Load() != nil && len(w.legacy)%3 != 1 {
		data.Format, g.allQcow2 = "qcow2", true
	}
	for _, file := range []hypervisor.VolumeSpec{{Name: g.name + ".qcow2", Format: "qcow2", Bytes: 1 << 30}, data} {
		if disks = append(disks, pool.Path+"/"+file.Name); err == nil {
			_, err = h.CreateVolume(ctx, pool, file)
		}
	}
	if err == nil {
		g.uuid, err = s.world.DefineForeign(host, domain, disks...)
	}
	if err != nil {
		s.log("%s can't be made on %s: %v", g.name, host, err)
		return nil
	}
	w.legacy = append(w.legacy, g)
	return g
}

// hasRoom reports whether a host could run one more guest.
func (s *simulation) hasRoom(host string, guest state.Size) bool {
	st, cpus, ram := s.newestRecord(), guest.VCPUs+1, guest.MemoryMiB+512 // It has a foreign guest.
	add := func(size state.Size) { cpus, ram = cpus+size.VCPUs, ram+size.MemoryMiB }
	for _, in := range st.Instances.All() {
		if in.Host.Short() == host {
			add(in.Size)
		}
	}
	for op := range st.Open() {
		if op.To.Short() == host || op.Action == state.Resize && op.From.Short() == host {
			add(op.Size)
		}
	}
	for _, g := range s.existingLegacyGuests() {
		if !g.recorded && g.host == host {
			add(state.Size{VCPUs: 1, MemoryMiB: legacyMiB})
		}
	}
	return cpus <= hostCPUs && ram <= hostRAM
}

// isSqueezedIn reports whether an outsider has made a domain on a host that had no room for it.
func (s *simulation) isSqueezedIn(d sim.DomainTruth) bool {
	return s.workload.storage != nil && slices.ContainsFunc(s.workload.storage.legacy, func(g *legacyGuest) bool {
		return g.uuid == d.UUID && g.crowded == d.Host
	})
}

// noteLegacyHosts notes where the record has the guests that were made by hand, for when it has given them back.
func (s *simulation) noteLegacyHosts(st state.State) {
	if s.workload.storage == nil {
		return
	}
	for _, g := range s.workload.storage.legacy {
		if in, ok := st.Instances.Get(string(g.address())); ok {
			g.host = in.Host.Short()
		}
	}
}

// findDomain returns a domain with that UUID, the active one if there are several.
func findDomain(truth sim.Truth, uuid string) (found sim.DomainTruth, ok bool) {
	for _, d := range truth.Domains {
		if d.UUID == uuid && (!ok || d.Power.Active()) {
			found, ok = d, true
		}
	}
	return found, ok
}

// followLegacyGuests edits the blocks of the guests that were made by hand, as the errors of a plan would advise. A
// block describes its guest as it is until that is adopted, and goes if the guest was terminated.
func (s *simulation) followLegacyGuests() {
	if s.workload.storage == nil {
		return
	}
	truth, st := s.world.Truth(), s.newestRecord()
	for _, g := range s.workload.storage.legacy {
		d, defined := findDomain(truth, g.uuid)
		_, g.recorded = st.Instances.Get(string(g.address()))
		if g.recorded {
			g.power = spec.Running
		} else {
			g.wanted, g.power, g.pool = g.wanted && defined, spec.Stopped, ""
			if d.Power.Active() {
				g.power = spec.Running
			}
		}
		s.undefineLeftovers(truth, g)
		if defined && d.Stamp == nil && d.Definition.MemoryMiB != legacyMiB { // It was given back with an edit.
			d.Definition.MemoryMiB = legacyMiB
			_ = s.world.OpenDirect(d.Host).DefineDomain(context.Background(), d.Definition)
		}
	}
}

// undefineLeftovers removes, as a plan asks, the definitions that hosts have kept which were dead when the guest moved
// or was given back on another.
func (s *simulation) undefineLeftovers(truth sim.Truth, g *legacyGuest) {
	isOwn := func(d sim.DomainTruth) bool { return d.UUID == g.uuid && d.Host == g.host }
	for _, d := range truth.Domains {
		if s.healed && d.UUID == g.uuid && d.Host != g.host && !d.Power.Active() && (!g.recorded || d.Stamp == nil) &&
			(g.recorded || slices.ContainsFunc(truth.Domains, isOwn)) {
			err := s.world.OpenDirect(d.Host).UndefineDomain(context.Background(), d.UUID)
			s.log("the operator undefines %s on %s: %v", d.Name, d.Host, err)
		}
	}
}

// isRestamped reports whether a guest that was once given back has a stamp. A late call can write that again.
func (s *simulation) isRestamped(d sim.DomainTruth) bool {
	return d.Stamp != nil && s.givenBack[d.UUID]
}

// existingLegacyGuests returns the guests that were made by hand and still have a domain.
func (s *simulation) existingLegacyGuests() []*legacyGuest {
	if s.workload.storage == nil {
		return nil
	}
	truth := s.world.Truth()
	return slices.DeleteFunc(slices.Clone(s.workload.storage.legacy), func(g *legacyGuest) bool {
		_, defined := findDomain(truth, g.uuid)
		return !defined
	})
}

// adopt gives a block to a guest that lacks one, or else to a new one.
func (s *simulation) adopt() string {
	existing := s.existingLegacyGuests()
	for _, g := range existing {
		// A fenced host may have kept a definition without a stamp. That of a terminated guest is no guest to adopt.
		if _, recorded := s.newestRecord().Instances.Get(string(g.address())); !g.wanted && (recorded || g.forgotten) {
			g.wanted, g.forgotten = true, false
			return g.name + " adopted again"
		}
	}
	if len(existing) < legacyGuests {
		if g := s.defineLegacyGuest(); g != nil {
			return g.name + " adopted"
		}
	}
	return ""
}

// pickAdopted returns a random guest that was made by hand, and is in the spec and the record; nil if there is none.
func (s *simulation) pickAdopted() *legacyGuest {
	st := s.newestRecord()
	all := slices.DeleteFunc(slices.Clone(s.workload.storage.legacy), func(g *legacyGuest) bool {
		_, recorded := st.Instances.Get(string(g.address()))
		return !g.wanted || !recorded
	})
	if len(all) == 0 {
		return nil
	}
	return pick(s, all)
}

// dropAdopted gives an adopted guest back, or terminates it. Another is adopted a little later.
func (s *simulation) dropAdopted() string {
	g := s.pickAdopted()
	if g == nil {
		return ""
	}
	g.wanted, g.forgotten = false, s.random.IntN(3) > 0
	s.givenBack[g.uuid] = s.givenBack[g.uuid] || g.forgotten
	s.schedule(s.randomDuration(time.Minute, 5*time.Minute), func() { s.log("wanted: %s", s.adopt()) })
	return fmt.Sprintf("no %s, which is given back: %t", g.name, g.forgotten)
}

func (s *simulation) editAdoptedPool() string {
	g := s.pickAdopted()
	if g == nil {
		return ""
	}
	g.pool = pick(s, []spec.Address{"pool.vms", "pool.vms", "pool.fast"})
	return fmt.Sprintf("%s in %s", g.name, g.pool)
}

func (s *simulation) migrateAdopted() {
	if g := s.pickAdopted(); g != nil {
		s.ask(plan.Ask{Action: plan.AskMigrate, Instance: g.address(), Cold: s.random.IntN(2) == 0})
	}
}
