package main

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// chooseSource returns what an instance that doesn't exist is restored from. A snapshot has its address as its ID.
func (r *restoreCommand) chooseSource() (wire.Backup, []string, error) {
	if r.request.Snapshot == "" {
		return chooseBackup(r.request, r.at)
	}
	b, err := chooseSnapshot(r.request.Snapshot, r.at)
	if err != nil {
		err = fmt.Errorf("%s can't be restored: %w", r.at.Address, err)
	}
	return b, nil, err
}

func chooseSnapshot(name string, at restoreTarget) (b wire.Backup, err error) {
	s, err := findSnapshot(name, at.Status)
	if err != nil {
		return b, err
	}
	address := s.Address
	switch {
	case s.Contents == nil:
		return b, fmt.Errorf("%s holds no guest: declare a volume with snapshot = %[1]s", address)
	case s.Contents.Guest.VCPUs == 0 && at.Block() == nil && !at.isVolume():
		return b, fmt.Errorf("%s doesn't record the size of %s, which is gone: write the block of %s first",
			address, s.Instance, at.Address)
	case !s.Shared && slices.ContainsFunc(at.Status.Hosts, func(h wire.Host) bool {
		return h.Address == s.Host && h.Mode == string(spec.ModeFenced)
	}):
		return b, fmt.Errorf("%s is on %s, which is fenced", address, s.Host)
	case !s.Shared && state.IsInTrash(address) && slices.ContainsFunc(at.Status.Hosts, func(h wire.Host) bool {
		return h.Address == s.Host && h.State == "unreachable"
	}):
		return b, fmt.Errorf("%s is on %s, which doesn't answer", address, s.Host)
	}
	return wire.Backup{
		ID: s.Address, UUID: s.Address, Instance: s.Instance, At: s.At, Where: path.Dir(s.Path),
		Disks: s.Contents.Disks, Guest: s.Contents.Guest,
	}, nil
}

// findSnapshot returns the snapshot with a name, or the disks in the trash that the name stands for.
func findSnapshot(name string, status *wire.Status) (*wire.DiskSnapshot, error) {
	if inTrash, ok := strings.CutPrefix(name, state.TrashPrefix); ok {
		for _, t := range status.Trash {
			if t.Source != nil && spec.Address(t.Source.Address).Local() == spec.Address(name) {
				t.Source.Address = name
				return t.Source, nil
			}
		}
		return nil, fmt.Errorf("the trash has no replaced disks that are called %s; %s shows what it has",
			inTrash, advise.Command("trash list"))
	}
	address, err := spec.ParseAddress(name)
	if err != nil || address.Kind() != "snapshot" {
		address = spec.NewAddress("snapshot", name)
	}
	i := slices.IndexFunc(status.Snapshots, func(s wire.DiskSnapshot) bool { return s.Address == string(address) })
	if i < 0 {
		return nil, fmt.Errorf("there is no %s; %s shows what there is", address, advise.Command("snapshot list"))
	}
	return &status.Snapshots[i], nil
}

// chooseTrash makes the disks in the trash with a name the source of the restore, unless the name is "".
func (r *restoreCommand) chooseTrash(name string) error {
	switch ask := &r.request; {
	case name == "":
	case r.site.all || ask.Replica || ask.Name+ask.Snapshot+ask.From != "":
		return cli.UsageError(r.cmd, "-trash doesn't go with -all, -backup, -from, -replica or -snapshot")
	default:
		ask.Snapshot = state.TrashPrefix + name
	}
	return nil
}

// poolAt returns the address of the folder's pool with a path, or "".
func (at restoreTarget) poolAt(dir string) spec.Address {
	if i := slices.IndexFunc(at.Spec.Pools, func(p spec.Pool) bool { return state.NewPool(p).Dir() == dir }); i >= 0 {
		return at.Spec.Pools[i].Address.Local()
	}
	return ""
}

// describeSource names a result of chooseSource, and says whose it is.
func describeSource(b wire.Backup) string {
	if name, ok := strings.CutPrefix(b.ID, state.TrashPrefix); ok {
		return fmt.Sprintf("%s that the trash has as %s", b.Instance, name)
	}
	return fmt.Sprintf("%s, a %s of %s", b.ID, sourceNoun(b), (*state.BackupOrigin)(b.Origin))
}

// sourceNoun says what a result of chooseSource is.
func sourceNoun(b wire.Backup) string {
	if state.IsInTrash(b.ID) {
		return "replaced disks"
	}
	if a, err := spec.ParseAddress(b.ID); err == nil && a.Kind() == "snapshot" {
		return "snapshot"
	}
	return "backup"
}

// adviseRestore returns the command that restores a result of chooseSource.
func adviseRestore(to spec.Address, b wire.Backup) string {
	if name, ok := strings.CutPrefix(b.ID, state.TrashPrefix); ok {
		return advise.Command("restore %s -trash %s", to, name)
	}
	if sourceNoun(b) == "snapshot" {
		return advise.Command("restore %s -snapshot %s", to, b.ID)
	}
	return advise.Command("restore %s -backup %s", to, b.ID)
}
