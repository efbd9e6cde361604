package observe

import (
	"context"
	"path"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
)

// Adoptions selects the domains that an observation inspects. The zero value selects none.
type Adoptions struct {
	record state.State
	wanted func() map[string]bool // the UUIDs that blocks name

	mayUndelete func() bool // see hasBlockOfTrash
}

// AdoptionsOf returns the selection for a record and a proposed spec, which may be nil.
func AdoptionsOf(st state.State, proposed *spec.Spec) Adoptions {
	mayUndelete := sync.OnceValue(func() bool { return hasBlockOfTrash(st, proposed) })
	return Adoptions{record: st, mayUndelete: mayUndelete, wanted: sync.OnceValue(func() map[string]bool {
		all := map[string]bool{}
		note := func(s *spec.Spec) {
			for i := range s.Instances {
				if adopt := s.Instances[i].Adopt; adopt != nil {
					all[adopt.UUID] = true
				}
			}
		}
		if proposed != nil {
			note(proposed)
		}
		if st.Desired != nil {
			note(st.Desired.Spec)
		}
		return all
	})}
}

// In returns the selection for a later version of the record that has the same spec.
func (a Adoptions) In(st state.State) Adoptions {
	a.record = st
	return a
}

// recorded returns the instance on a host that a domain is, or nil.
func (a Adoptions) recorded(host spec.Address, uuid string) *state.Instance {
	for _, address := range a.record.Residents(host) {
		if in, ok := a.record.Instances.Get(string(address)); ok && in.UUID == uuid && in.Host == host {
			return in
		}
	}
	return nil
}

// selects reports whether a domain is to be inspected, and returns the generation of its instance if it has one.
//
// An inspection takes many calls, so an adopted guest is inspected only if its definition has changed. Obstacles such
// as snapshots come and go without that. They are looked for again where one is known, and on a draining host.
func (a Adoptions) selects(h *spec.Host, d *hypervisor.Domain, brief bool) (generation uint64, selected bool) {
	stamped := d.Stamp != nil && d.Stamp.Cluster != ""
	if a.wanted == nil || stamped && !d.Stamp.Adopted || !stamped && !a.wanted()[d.UUID] {
		return 0, false
	}
	in := a.recorded(h.Address, d.UUID)
	if in == nil || in.Found == nil {
		return 0, !stamped
	}
	lacksImages := !slices.ContainsFunc(in.Disks, state.Disk.IsInCeph) && // Older versions didn't record them.
		slices.ContainsFunc(d.Disks, func(file string) bool { return state.Disk{Path: file}.IsInCeph() })
	changed := d.Digest != in.Found.Digest || len(in.Found.Document) == 0 || lacksImages ||
		!in.Found.StartJudged ||
		d.Autostart != in.Found.Autostart || in.Found.MovedOff && d.Power.Active()
	mayHavePassed := slices.ContainsFunc(in.Found.Obstacles, func(o state.Obstacle) bool { return !isDefined(o, d) })
	// A round may merge a layer at any time, and an inspection from before would name that as the disk.
	return in.Generation, a.record.Busy(in.Address) == nil && len(in.Layers) == 0 &&
		(changed || !brief && (mayHavePassed || a.record.ModeOf(h) == spec.ModeDrain))
}

// isDefined reports whether an obstacle lasts as long as the domain's definition does. Nearly all of Nova's guests have
// two such: a fixed topology, and a port of Neutron.
func isDefined(o state.Obstacle, d *hypervisor.Domain) bool {
	return o.Prevents == state.CanSetCPUs || o.Prevents == state.CanSetRAM ||
		o.Subject != "" && slices.Contains(d.MACs, o.Subject)
}

// noteAutostart adds the guest's autostart flags to an inspection.
func (a Adoptions) noteAutostart(host spec.Address, d *hypervisor.Domain, found *state.Found) {
	in := a.recorded(host, d.UUID)
	isTaken := a.record.Site != nil && a.record.Site.StayOff && in != nil && in.Found != nil && in.Found.Autostart
	found.Autostart = d.Autostart || isTaken // The start of the site gives it back.
	found.MovedOff = in != nil && in.Found != nil && in.Found.MovedOff && !d.Power.Active()
}

// inspectDomains fills in Inspected. It fails only if the host doesn't respond.
func (ob Observer) inspectDomains(
	ctx context.Context, h *spec.Host, conn domainReader, domains []hypervisor.Domain, o *observed.Host,
) error {
	for i := range domains {
		generation, selected := ob.Adoptions.selects(h, &domains[i], ob.Brief)
		if !selected {
			continue
		}
		found, err := conn.InspectDomain(ctx, domains[i].UUID)
		if isUnresponsive(err) && hypervisor.FailedSubdriver(err) == "" {
			return err
		}
		if err == nil {
			err = ob.measurePooled(ctx, conn, found.Disks)
		}
		seen := ob.convertFound(domains[i].UUID, &found)
		ob.Adoptions.noteAutostart(h.Address, &domains[i], &seen.Found)
		seen.Generation = generation
		if err != nil {
			seen = &observed.Inspection{Error: err.Error()}
		}
		if o.Inspected == nil {
			o.Inspected = map[string]*observed.Inspection{}
		}
		o.Inspected[domains[i].UUID] = seen
	}
	return nil
}

// isShared reports whether a file is in a shared pool.
func (ob Observer) isShared(file string) bool {
	return slices.ContainsFunc(ob.Pools, func(p spec.Pool) bool {
		return p.Shared && spec.CanonicalPath(p.Path) == spec.CanonicalPath(path.Dir(file))
	})
}

func (ob Observer) convertFound(uuid string, f *hypervisor.Found) *observed.Inspection {
	seen := &observed.Inspection{
		Found: state.Found{Document: f.Document, Digest: f.Digest}, OS: f.OS,
		VirtType: f.VirtType, Arch: f.Arch, Machine: f.Machine, CPU: f.CPU, Models: map[string]string{},
	}
	seen.Found.TPM, seen.Found.Nova = f.TPM, f.Nova != nil
	guest := portability.Guest{Domain: hypervisor.Domain{UUID: uuid}, Found: *f, Adopted: true, IsShared: ob.isShared}
	for _, d := range f.Disks {
		if portability.PoolOfDevice(ob.Pools, d) != nil {
			guest.Pooled = append(guest.Pooled, d.Path)
		}
	}
	for _, n := range f.NICs { // Blocks come and go without an inspection, so only the verdict of a plan judges them.
		guest.Plugged = append(guest.Plugged, n.MAC)
	}
	seen.Found.Obstacles = portability.ToRecord(guest.Obstacles())
	seen.Found.StartJudged = true
	root := slices.IndexFunc(f.Disks, func(d hypervisor.FoundDisk) bool { return !d.CDROM })
	for i, d := range f.Disks {
		if d.Path == "" { // A network disk is the same from every host, and nothing is ever done to it.
			continue
		}
		disk := state.Disk{
			Role: state.DiskData, Path: d.Path, Format: d.Format, Bytes: d.Bytes, CDROM: d.CDROM, Found: true,
			Borrowed: d.Block && !slices.Contains(guest.Pooled, d.Path) || d.CDROM || d.ReadOnly || d.Shareable,
		}
		if i == root {
			disk.Role = string(hypervisor.DiskRoot)
		}
		seen.Disks = append(seen.Disks, disk)
		if d.Missing {
			seen.Missing = append(seen.Missing, d.Path)
		}
	}
	seen.VLANs, seen.MTUs = make(map[string]int, len(f.NICs)), f.MTUs
	for _, n := range f.NICs {
		seen.Models[n.MAC], seen.VLANs[n.MAC] = n.Model, n.VLAN
	}
	for _, m := range f.Managers {
		seen.Managers = append(seen.Managers, observed.Manager(m))
	}
	return seen
}
