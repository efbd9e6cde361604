package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// chooseBackup selects the backup for an instance that doesn't exist, by the planner's rules, and returns notes about
// skipped candidates.
func chooseBackup(ask wire.Ask, at restoreTarget) (wire.Backup, []string, error) {
	q := state.BackupQuery{Fleet: at.Status.Fleet, Instance: at.Address, ID: ask.Name}
	if ask.From != "" {
		store, err := state.StoreAt(at.Spec, ask.From, spec.Address(ask.Host))
		if err != nil {
			return wire.Backup{}, nil, err
		}
		q.Place = store.String()
	}
	var all []state.BackupCandidate
	var elements []string
	for _, b := range at.Status.Backups {
		if b.Origin != nil && b.Origin.Stack != "" && !at.Spec.Tenant && b.ID != ask.Name { // It was a tenant's.
			continue
		}
		if of := spec.Address(b.Instance); of != at.Address && of.Block() == at.Address && ask.Name == "" {
			elements = append(elements, fmt.Sprintf("  -backup %s  of %s", b.ID, of))
		}
		c := state.BackupCandidate{
			ID: b.ID, Instance: spec.Address(b.Instance), UUID: b.UUID, At: b.At, Flaw: b.Flaw,
			Origin: (*state.BackupOrigin)(b.Origin), Places: append([]string{b.Where}, b.Copies...),
		}
		if slices.ContainsFunc(b.Disks, func(d wire.BackupDisk) bool { return d.Name == string(at.Address) }) {
			c.Instance = at.Address // A volume is also in the backups of its guests.
		}
		if (q.Place == "" || q.Place == b.Where) && slices.ContainsFunc(at.Status.Hosts, func(h wire.Host) bool {
			return h.Address == b.Host && h.Mode == string(spec.ModeFenced)
		}) {
			c.Flaw = fmt.Sprintf("%s is on %s, which is fenced", b.ID, b.Host)
		}
		if c.Flaw == "" && q.Place != "" && q.Concerns(c.ID, c.Instance, c.UUID) {
			c.Flaw = findGap(at.Status.Backups, b, q.Place)
		}
		all = append(all, c)
	}
	chosen, notes, err := q.Choose(all)
	if err != nil {
		return wire.Backup{}, nil, &wire.Error{
			Code: wire.CodeNotFound, Message: fmt.Sprintf("%s can't be restored: %s", at.Address, err.Why),
			Detail: append(err.Choices, elements[max(0, len(elements)-8):]...),
		}
	}
	i := slices.IndexFunc(at.Status.Backups, func(b wire.Backup) bool { return b.ID == chosen.ID })
	return at.Status.Backups[i], notes, nil
}

// findGap returns the flaw of a backup that adds to one which a place lacks, or "".
func findGap(all []wire.Backup, b wire.Backup, place string) string {
	for range all { // Manifests can form a loop.
		at := slices.IndexFunc(all, func(parent wire.Backup) bool { return parent.ID == b.Parent })
		if at < 0 {
			break
		}
		if b = all[at]; b.Where != place && !slices.Contains(b.Copies, place) {
			return fmt.Sprintf("it adds to %s, which is not in %s", b.ID, place)
		}
	}
	return ""
}

// Block returns the instance that the folder has at the address, or nil.
func (at restoreTarget) Block() *spec.Instance {
	i := slices.IndexFunc(at.Spec.Instances, func(in spec.Instance) bool { return in.Address.Local() == at.Address })
	if i < 0 {
		return nil
	}
	return &at.Spec.Instances[i]
}

// checkBackupFits returns the refusal that a restore of disks would get once the folder's instance is created, as far
// as the folder tells.
func checkBackupFits(b wire.Backup, disks string, at restoreTarget) error {
	want := at.Block()
	switch {
	case at.isVolume():
		return checkVolumeFits(b, disks, at)
	case want == nil:
		return errors.New("the folder doesn't have it")
	}
	var obstacles []string
	add := func(what string, at spec.Source) {
		obstacles = append(obstacles, fmt.Sprintf("%s (%s:%d)", what, at.File, at.Line))
	}
	if want.Lifecycle.PreventDestroy {
		add("it has prevent_destroy", want.Source)
	}
	if want.Locked != "" {
		add("it is locked", want.Source)
	}
	var replaced []state.Replacement
	var err error
	if want.Adopt == nil { // Otherwise only its host knows its disks.
		source := state.Backup{UUID: b.UUID}
		for _, d := range b.Disks {
			source.Disks = append(source.Disks, state.BackupDisk{Name: d.Name, Serial: d.Serial, Bytes: d.Bytes})
		}
		replaced, err = source.Replacements(&state.Instance{Disks: plannedDisks(at.Spec, want)}, disks)
	}
	for _, v := range at.Spec.Volumes {
		isReplaced := func(r state.Replacement) bool { return r.To.Volume.Address == v.Address }
		if v.Lifecycle.PreventDestroy && slices.ContainsFunc(replaced, isReplaced) {
			add(string(v.Address.Local())+" has prevent_destroy", v.Source)
		}
	}
	if len(obstacles) > 0 {
		return errors.New(strings.Join(obstacles, ", ") + ": write that once it has its data")
	}
	return err
}

// plannedDisks returns the disks that an instance will have. Those whose size s doesn't tell fit any backup.
func plannedDisks(s *spec.Spec, want *spec.Instance) []state.Disk {
	disks := []state.Disk{{Role: "root", Bytes: math.MaxInt64}, {Role: "ephemeral", Bytes: math.MaxInt64}}
	if i := slices.IndexFunc(s.Flavors, func(f spec.Flavor) bool { return f.Address == want.Flavor }); i >= 0 {
		f := &s.Flavors[i]
		if f.Disk > 0 {
			disks[0].Bytes = int64(f.Disk) << 20
		}
		disks[1].Bytes = int64(f.Ephemeral) << 20
		if f.Ephemeral == 0 {
			disks = disks[:1]
		}
	}
	if want.BootVolume() != "" {
		disks = disks[1:]
	}
	for _, attach := range want.Attach {
		d := state.Disk{Role: state.DiskVolume, Bytes: math.MaxInt64, Volume: state.Attached{Address: attach.Volume}}
		if i := slices.IndexFunc(s.Volumes, func(v spec.Volume) bool { return v.Address == attach.Volume }); i >= 0 {
			d.Bytes, d.Volume.Serial = int64(s.Volumes[i].Size)<<20, s.Volumes[i].Name
		}
		disks = append(disks, d)
	}
	return disks
}

// discardableBackups leaves out of the backups that names have selected those of other fleets, unless a name is their
// ID.
func discardableBackups(selected []wire.Backup, names []string) []wire.Backup {
	return slices.DeleteFunc(slices.Clone(selected), func(b wire.Backup) bool {
		return b.Origin != nil && !slices.Contains(names, b.ID) && !slices.Contains(names, string(backupAddress(b)))
	})
}
