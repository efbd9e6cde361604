package input

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// withVolumeRestores turns each request to restore an attached volume into one for that disk of its instance.
func withVolumeRestores(st state.State, o plan.Options) plan.Options {
	for i, ask := range o.Asks {
		v, ok := st.Volumes.Get(string(ask.Instance))
		if ask.Action != plan.AskRestore || !ok || v.Instance == "" {
			continue
		}
		if ask.Snapshot == "" {
			from, err := RestoredBackup(st, v, &ask)
			if err != nil {
				continue
			}
			ask.Name, ask.Disk = from.Backup.ID, from.Disk.Name
		} else if _, part, err := RestoredPart(st, v, &ask); err == nil {
			ask.Disk = part.Of.Name
		} else {
			continue
		}
		ask.Instance, ask.Disk = v.Instance, ask.Disk+"="+string(v.Address.Local())
		o.Asks = slices.Clone(o.Asks)
		o.Asks[i] = ask
	}
	return o
}

// RestoredPart returns what a request to restore a volume brings back. The error completes "it can't be restored: ".
func RestoredPart(st state.State, v *state.Volume, ask *plan.Ask) (*state.DiskSnapshot, state.SnapshotPart, error) {
	if state.IsInTrash(ask.Snapshot) && ask.Name+ask.From == "" {
		return trashedPart(st, v, ask)
	}
	if ask.Name+ask.From+ask.Disk != "" {
		return nil, state.SnapshotPart{}, errors.New("for a volume, -snapshot doesn't go with -backup, -from or -disk")
	}
	s, address := st.SnapshotIn(v.Address.Tenant(), ask.Snapshot)
	if s == nil {
		return nil, state.SnapshotPart{}, fmt.Errorf("there is no %s", address)
	}
	for _, p := range s.Parts {
		if p.Of.Volume == v.UUID || s.IsOfVolume(v) {
			return s, p, nil
		}
	}
	return nil, state.SnapshotPart{}, fmt.Errorf("%s is of %s, and doesn't have this volume", address, s.Of())
}

// trashedPart is RestoredPart for disks in the trash. A volume gets another disk than its own only if it may have been
// made for that.
func trashedPart(st state.State, v *state.Volume, ask *plan.Ask) (*state.DiskSnapshot, state.SnapshotPart, error) {
	s, address := st.SnapshotIn(v.Address.Tenant(), ask.Snapshot)
	if s == nil {
		return nil, state.SnapshotPart{}, NoSuchTrash(ask.Snapshot)
	}
	name := ask.Disk
	if at := slices.IndexFunc(s.Parts, func(p state.SnapshotPart) bool { return p.Of.Volume == v.UUID }); at >= 0 {
		name = cmp.Or(name, s.Parts[at].Of.Name)
	}
	p, err := s.Part(name)
	if err != nil {
		return nil, p, fmt.Errorf("%w; choose one with -disk", err)
	}
	if p.Of.Volume != v.UUID && !v.CreatedAt.IsZero() && v.CreatedAt.Before(s.At) {
		return nil, p, fmt.Errorf("%s in %s is not this volume: give it the address of a new one", p.Of.Name, address)
	}
	return s, p, nil
}

// NoSuchTrash returns the error for a name with state.TrashPrefix that stands for nothing.
func NoSuchTrash(name string) error {
	return fmt.Errorf("the trash has no replaced disks that are called %s; `novaplan trash list` shows what it has",
		strings.TrimPrefix(name, state.TrashPrefix))
}
