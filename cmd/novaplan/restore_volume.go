package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

func (at restoreTarget) isVolume() bool { return at.Address.Kind() == "volume" }

// volume returns the volume that the folder has at the address, or the first of that block, or nil.
func (at restoreTarget) volume() *spec.Volume {
	for i := range at.Spec.Volumes {
		if a := at.Spec.Volumes[i].Address.Local(); a == at.Address || a.Block() == at.Address {
			return &at.Spec.Volumes[i]
		}
	}
	return nil
}

// diskFor returns the disk of a backup that a new volume gets. name may be "".
func (at restoreTarget) diskFor(b wire.Backup, name string) (wire.BackupDisk, error) {
	i := slices.IndexFunc(b.Disks, func(d wire.BackupDisk) bool {
		return d.Name == name || name == "" && (len(b.Disks) == 1 || d.Name == string(at.Address))
	})
	if i < 0 && name != "" {
		var names []string
		for _, d := range b.Disks {
			names = append(names, d.Name)
		}
		return wire.BackupDisk{}, fmt.Errorf("%s has no disk %q, only %s", b.ID, name, strings.Join(names, ", "))
	}
	if i < 0 {
		return wire.BackupDisk{}, fmt.Errorf("say which disk of %s goes into %s, as in -disk %s",
			b.ID, at.Address, b.Disks[len(b.Disks)-1].Name)
	}
	return b.Disks[i], nil
}

// declareVolume returns the block of a volume that can take a disk of a backup.
func declareVolume(b wire.Backup, disk string, at restoreTarget) (string, error) {
	d, err := at.diskFor(b, disk)
	switch {
	case err != nil:
		return "", err
	case at.Address.Module() != "" || at.Address != at.Address.Block():
		return "", fmt.Errorf("%s is not in the spec; put its block back, or choose a plain new address", at.Address)
	case at.Network != "":
		return "", errors.New("-network goes with an instance")
	}
	settings, err := at.poolLine()
	if d.Name != string(at.Address) {
		settings += noBackups
	}
	return fmt.Sprintf("# Written by novaplan restore for the %s %s.\n\nvolume %s {\n%ssize = %s\n%s}\n",
		sourceNoun(b), hcltext.Quote(b.ID), hcltext.Quote(at.Address.Label()),
		at.volumeName(d), sizeLiteral(d.Bytes), settings), err
}

// checkVolumeFits is checkBackupFits for a volume.
func checkVolumeFits(b wire.Backup, disk string, at restoreTarget) error {
	d, err := at.diskFor(b, disk)
	switch want := at.volume(); {
	case err != nil:
		return err
	case want == nil || want.Address.Local() != at.Address:
		return errors.New("it has count or for_each: name one of its elements")
	case want.Lifecycle.PreventDestroy:
		return errors.New("it has prevent_destroy: write that once it has its data")
	case !(state.BackupDisk{Bytes: d.Bytes}).Fits(int64(want.Size) << 20):
		return fmt.Errorf("its source needs size = %s", sizeLiteral(d.Bytes))
	}
	return nil
}
