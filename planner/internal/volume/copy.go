package volume

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/spec"
)

// Locate returns a volume that exists or is about to, and a host through which it can be read.
func (l *Ledger) Locate(a spec.Address) (*state.Volume, spec.Address, error) {
	if create := l.draft.FindJob(state.CreateVolume, a); create != nil {
		return create.Op.Volume, create.Op.To, nil
	}
	v, ok := l.given.State.Volumes.Get(string(a))
	switch {
	case ok:
	case l.given.Index.Volumes[a] != nil:
		return nil, "", fmt.Errorf("%s isn't made yet", a)
	case slices.ContainsFunc(l.given.Spec.Volumes, func(v spec.Volume) bool { return v.Address.Block() == a }):
		return nil, "", fmt.Errorf("%s has count or for_each: name one of its elements", a)
	default:
		return nil, "", fmt.Errorf("there is no %s; `novaplan status` lists the volumes", a)
	}
	if in, attached := l.given.State.Instances.Get(string(v.Instance)); attached {
		if obstacle := in.Lacks(state.CanCopyDisks); obstacle != nil {
			return nil, "", fmt.Errorf("%s %s", in.Address, obstacle)
		}
		if !guard.IsCopyable(l.hosts, l.draft, in) && in.Phase != state.Building {
			return nil, "", fmt.Errorf("%s has %s, and is frozen or out of reach", in.Address, a)
		}
		return v, in.Host, nil
	}
	h := l.AccessHost(v)
	if h == nil {
		return nil, "", fmt.Errorf("no host that has %s answers", a)
	}
	return v, h.Address(), nil
}

// CheckPart fails unless a disk of a snapshot can be copied into a volume now.
func (l *Ledger) CheckPart(s *state.DiskSnapshot, part state.SnapshotPart, into *state.Volume) error {
	if err := CheckFits(part.Of, into); err != nil {
		return err
	}
	if h := l.hosts.Get(s.Host); s.Host != "" && !part.Pool.Shared && (h == nil || !h.Reachable) {
		return fmt.Errorf("%s is on %s, which doesn't answer", s.Address, l.given.HostName(s.Host))
	}
	return nil
}

// CheckFits fails unless a disk of a snapshot or backup fits into a volume.
func CheckFits(d state.BackupDisk, into *state.Volume) error {
	if !d.FitsVolume(into) {
		return fmt.Errorf(`it has %d MiB, and its source needs size = "%dMiB"`, into.Bytes>>20, (d.Bytes+1<<20-1)>>20)
	}
	return nil
}
