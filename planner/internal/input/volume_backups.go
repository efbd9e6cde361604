package input

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// VolumeSource is the disk of a backup that a volume is restored from.
type VolumeSource struct {
	Backup *state.Backup
	Disk   state.BackupDisk
	Store  state.BackupStore // that the request names
	Notes  []string          // about the backups that were passed over
}

// RestoredBackup chooses among a volume's own backups and those of the guests that had it. The error completes "it
// can't be restored: ".
func RestoredBackup(st state.State, v *state.Volume, ask *plan.Ask) (from VolumeSource, err error) {
	q := state.BackupQuery{Fleet: st.Fleet, Instance: v.Address, UUID: v.UUID, ID: ask.Name}
	q.Revived = v.RestoredIn != ""
	if ask.From != "" {
		from.Store, err = st.StoreAt(ask.From, ask.Host)
		if err != nil {
			return from, err
		}
		q.Place = from.Store.String()
	}
	isIt := func(d state.BackupDisk) bool { return d.Volume == v.UUID }
	isNamesake := func(d state.BackupDisk) bool { return d.Name == string(v.Address.Local()) }
	var all []state.BackupCandidate
	for _, b := range st.Backups.All() {
		has := slices.ContainsFunc(b.Disks, isIt)
		isOfStandIn := q.Revived && q.ID == "" && !has // A blank volume may have had its address.
		if !MayRestoreFrom(v.Address.Tenant(), b, q.ID, q.Revived && has) || isOfStandIn ||
			!has && !slices.ContainsFunc(b.Disks, isNamesake) && !q.Concerns(b.ID, b.Instance, b.UUID) {
			continue
		}
		c := BackupCandidate(st, b, from.Store, ask.From != "", func(host spec.Address) (string, bool) {
			return host.Short(), st.HostMode(host) == spec.ModeFenced
		})
		c.Instance = v.Address
		if has {
			c.UUID = v.UUID
		}
		all = append(all, c)
	}
	chosen, notes, refused := q.Choose(all)
	if refused != nil {
		return from, errors.New(refused.Why + ". " + strings.Join(refused.Choices, " "))
	}
	from.Backup, _ = st.Backups.Get(chosen.ID)
	disks := from.Backup.Disks
	choices := []func(state.BackupDisk) bool{isIt, isNamesake, func(state.BackupDisk) bool { return len(disks) == 1 }}
	if ask.Disk != "" {
		choices = append(choices[:0], func(d state.BackupDisk) bool { return d.Name == ask.Disk })
	}
	for _, isMeant := range choices {
		if at := slices.IndexFunc(disks, isMeant); at >= 0 {
			from.Disk, from.Notes = disks[at], notes
			return from, nil
		}
	}
	return from, fmt.Errorf("say which disk of %s it gets, as in -disk %s", chosen.ID, disks[len(disks)-1].Name)
}

// BackupCandidate judges a backup that is to be read near a store, or only there. fenced names a host, and says whether
// its local pools are lost.
func BackupCandidate(
	st state.State, b *state.Backup, near state.BackupStore, only bool, fenced func(spec.Address) (string, bool),
) state.BackupCandidate {
	chain, flaw := st.Chain(b)
	for _, link := range chain {
		if only && !slices.ContainsFunc(link.Places(), near.Same) {
			flaw = cmp.Or(flaw, fmt.Sprintf("it adds to %s, which is not in %s", link.ID, near))
		}
		if at := link.StoreNear(near); at.InPool() && !at.Pool.Shared {
			if name, isOff := fenced(at.Host); isOff {
				flaw = cmp.Or(flaw, fmt.Sprintf("%s is on %s, which is fenced", link.ID, name))
			}
		}
	}
	c := state.BackupCandidate{
		ID: b.ID, Instance: b.Instance, UUID: b.UUID, At: b.At, Origin: st.OriginOf(b), Flaw: flaw,
	}
	for _, store := range b.Places() {
		c.Places = append(c.Places, store.String())
	}
	return c
}

// IsLeftOutOfBackups reports whether a disk is a volume whose block keeps it out of the backups of its guest.
func (g *Given) IsLeftOutOfBackups(d state.Disk) bool {
	v := g.Index.Volumes[d.Volume.Address]
	return d.IsVolume() && !d.Volume.Boot && v != nil && v.NotInBackups
}
