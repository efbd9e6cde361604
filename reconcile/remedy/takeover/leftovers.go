package takeover

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// leftover is an inactive definition at the destination of an abandoned migration. It has a higher generation than the
// record, but may only have arrived late, after its disks were deleted. For a frozen instance, an inactive definition
// on another host that is no newer than the record is one too: all hosts that a migration tries get one generation.
type leftover struct {
	spec   *spec.Host
	host   domainHost
	domain *hypervisor.Domain
}

func (t *takeover) isLeftover(host spec.Address, d *hypervisor.Domain) bool {
	recorded := t.recorded[d.UUID]
	if recorded == nil || d.Power != hypervisor.PowerOff || host == recorded.Host {
		return false
	}
	isFrozen := recorded.Phase == state.Frozen && !recorded.Abandoned && t.st.Busy(recorded.Address) == nil
	return isFrozen && d.Stamp.Generation <= recorded.Generation || t.isOnReplica(host, d, recorded) ||
		planner.LeftByAbandonedMigration(t.st, recorded, host, d.Stamp.Generation)
}

// collectLeftovers takes a leftover for the guest only if the guest can have moved with it, and the recorded host is
// known to have lost the domain or the record is an old one. The record outranks all other leftovers from then on.
func (t *takeover) collectLeftovers(ctx context.Context) {
	for _, l := range t.leftovers {
		recorded := t.recorded[l.domain.UUID]
		isKnown := slices.Contains(t.survey.Read, recorded.Host) || slices.Contains(t.survey.Gone, recorded.Host)
		if isKnown && (!t.atRecordedHost[recorded.UUID] || t.st.Incomplete) {
			switch moved, err := t.mayHaveMoved(ctx, l, recorded); {
			case err != nil:
				t.unread = append(t.unread, l.spec.Name)
				t.skipDomain(l.spec.Address, fmt.Errorf("%s: domain %s: %w", l.spec.Name, l.domain.Name, err))
			case moved:
				if f := t.found[recorded.UUID]; f != nil && f.host == nil {
					delete(t.found, recorded.UUID)
				}
				t.collectOrSkip(l.spec, l.host, l.domain)
			case t.found[recorded.UUID] == nil && !t.atRecordedHost[recorded.UUID]:
				missing := *recorded
				missing.Phase, missing.Why = state.Active, ""
				t.found[recorded.UUID] = &foundInstance{inst: &missing}
			}
		}
		if f := t.found[recorded.UUID]; f != nil {
			f.raiseGeneration(l.domain.Stamp.Generation)
		}
	}
}

// mayHaveMoved reports whether a leftover has disks that the guest can have used last. Only a live migration can still
// take it to files that were given up.
func (t *takeover) mayHaveMoved(ctx context.Context, l leftover, recorded *state.Instance) (bool, error) {
	if t.isOnReplica(l.spec.Address, l.domain, recorded) {
		return false, nil
	}
	infos, err := l.host.StatFiles(ctx, l.domain.Disks)
	if err != nil {
		return false, err
	}
	var disks []state.Disk
	for _, file := range l.domain.Disks {
		if _, exists := infos[file]; !exists && disk.RoleOf(path.Base(file)) != hypervisor.DiskConfig {
			return false, nil
		}
		disks = append(disks, state.Disk{Path: file})
	}
	wasLive := slices.ContainsFunc(t.st.EndedMigrations(recorded.Address), func(op *state.Operation) bool {
		return op.Kind == state.Live && (op.To == l.spec.Address || slices.Contains(op.Tried, l.spec.Address))
	})
	return wasLive || t.st.FormerDisk(&state.Instance{UUID: recorded.UUID, Host: l.spec.Address}, disks) == "", nil
}

// hasDisks reports whether the instance's host is known to have its disks. A definition that arrived late may name
// files that were deleted.
func (f *foundInstance) hasDisks(ctx context.Context) bool {
	var files []string
	for _, d := range f.inst.Disks {
		if d.Role != string(hypervisor.DiskConfig) && !d.Borrowed && f.inst.Travels(d) {
			files = append(files, d.Path)
		}
	}
	infos, err := f.host.StatFiles(ctx, files)
	return err == nil && !slices.ContainsFunc(files, func(file string) bool {
		_, exists := infos[file]
		return !exists
	})
}
