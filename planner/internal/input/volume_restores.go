package input

import (
	"errors"
	"fmt"
	"slices"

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
