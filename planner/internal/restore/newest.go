package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// restoreNewest sets the Restore of a lost instance to its newest backup that is usable without its host, or returns
// why it can't. Nobody is asked, so only local disks are replaced, and the backup is of this guest. Only a volume that is
// left out of backups comes empty.
func restoreNewest(given *input.Given, inst *fleet.Instance) (why string) {
	for _, b := range given.BackupsOf(inst.Have) {
		disks, lacking := matchLocalDisks(given, b, inst.Have.OnItsOwn())
		for k, place := range b.Places() {
			r := &restorer{given: given, out: draft.New(given), inst: inst, source: b,
				ask: &plan.Ask{Action: plan.AskRestore, Instance: inst.Address(), Disk: disks}}
			r.job.IDs = []string{b.ID}
			if k > 0 {
				r.job.Store = place
			}
			flaw := cmp.Or(r.candidate(b).Flaw, lacking)
			if flaw == "" {
				return r.restoreUnasked(why)
			}
			if k == len(b.Copies) {
				why = cmp.Or(why, flaw)
			}
		}
	}
	return cmp.Or(why, "it has no backup in a folder or pool yet")
}

// restoreUnasked sets Restore or returns why not. skipped is the flaw of the newest backup, if this is an older one.
func (r *restorer) restoreUnasked(skipped string) (why string) {
	// An older backup would cost data that a moment's patience may save.
	if at := r.source.StoreNear(r.job.Store); at.InPool() && !at.Pool.Shared {
		if h := r.given.Observed.Hosts[at.Host]; h == nil || !h.Reachable {
			return fmt.Sprintf("%s is on %s, which doesn't answer", r.source.ID, r.given.HostName(at.Host))
		}
	}
	if !r.restoreLost() {
		return r.out.Errors[0].Summary
	}
	restore := r.inst.Restore
	restore.Details = append(restore.Details, describeLoss(r.given, r.source.At))
	have := r.inst.Have.OnItsOwn()
	if slices.ContainsFunc(have.BackedUpDisks(), func(d state.NamedDisk) bool { return !have.Travels(d.Disk) }) {
		restore.Details = append(restore.Details, "its shared disks stay as they are")
	}
	if skipped != "" {
		restore.Details = append(restore.Details, "a newer backup is of no use: "+skipped)
	}
	return ""
}

// matchLocalDisks lists, as for plan.Ask.Disk, the disks of a backup that stand for local ones, or says which it lacks.
func matchLocalDisks(given *input.Given, b *state.Backup, have *state.Instance) (disks, lacking string) {
	var names []string
	for _, d := range have.BackedUpDisks() {
		if !have.Travels(d.Disk) {
			continue
		}
		at := findDisk(b, have, d)
		if at < 0 && given.IsLeftOutOfBackups(d.Disk) {
			continue
		} else if at < 0 {
			return "", explainUnmatched(b, have, d)
		}
		names = append(names, b.Disks[at].Name)
	}
	if len(names) == 0 {
		return "", b.ID + " has none of its local disks"
	}
	return strings.Join(names, ","), ""
}

// explainUnmatched says why no disk of a backup would replace d.
func explainUnmatched(b *state.Backup, have *state.Instance, d state.NamedDisk) string {
	if !slices.ContainsFunc(b.Disks, func(from state.BackupDisk) bool { return from.Name == d.Name }) {
		return fmt.Sprintf("%s lacks %s", b.ID, d.Name)
	}
	if _, err := b.Replacements(have, d.Name); err != nil {
		return fmt.Sprintf("%s doesn't fit: %v", b.ID, err)
	}
	return fmt.Sprintf("the %s of %s is of another disk", d.Name, b.ID)
}

// findDisk returns the position in a backup of the disk that would replace d, or -1.
func findDisk(b *state.Backup, have *state.Instance, d state.NamedDisk) int {
	return slices.IndexFunc(b.Disks, func(from state.BackupDisk) bool {
		pairs, err := b.Replacements(have, from.Name)
		return err == nil && pairs[0].To.Index == d.Index
	})
}

// explainUnreadBackup says why a lost instance waits for a backup that is newer than any data within reach, or returns
// "". replica may be nil. A backup on the instance's own host is lost like its disks, which are newer still.
func explainUnreadBackup(given *input.Given, inst *fleet.Instance, replica *state.ReplicaCopy) string {
	for _, b := range given.BackupsOf(inst.Have) {
		if replica != nil && !b.At.After(replica.At) {
			break
		}
		chain, flaw := given.State.Chain(b)
		if _, lacking := matchLocalDisks(given, b, inst.Have.OnItsOwn()); flaw != "" || lacking != "" {
			continue
		}
		var waits string
		for _, place := range b.Places() {
			switch host, isLost := findUnreadHost(given, inst, chain, place); {
			case host == "":
				return ""
			case isLost:
			case given.State.HostMode(host) == spec.ModeFenced:
				waits = fmt.Sprintf("%s is on %s, which is fenced", b.ID, given.HostName(host))
			default:
				return fmt.Sprintf("%s is on %s, which doesn't answer", b.ID, given.HostName(host))
			}
		}
		if waits != "" {
			return waits
		}
	}
	return ""
}

// findUnreadHost returns a host that has a link of a chain near a place and can't be read, or "". isLost says that
// waiting for it makes no sense.
func findUnreadHost(
	given *input.Given, inst *fleet.Instance, chain []*state.Backup, near state.BackupStore,
) (host spec.Address, isLost bool) {
	for _, link := range chain {
		at := link.StoreNear(near)
		if !at.InPool() || at.Pool.Shared {
			continue
		}
		recorded, _ := given.State.Hosts.Get(string(at.Host))
		if at.Host == inst.Have.Host || given.State.IsRetired(at.Host) || recorded != nil && recorded.Gone {
			return at.Host, true
		}
		h := given.Observed.Hosts[at.Host]
		if h == nil || !h.Reachable || given.State.HostMode(at.Host) == spec.ModeFenced {
			host = at.Host
		}
	}
	return host, false
}
