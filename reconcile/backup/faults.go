package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// Faults returns the problem and its remedy for each instance whose next backup to a folder would fail, or whose
// newest one can't be read. It writes nothing.
func (f Folders) Faults(st state.State, instances []*spec.Instance) map[spec.Address]string {
	type key struct{ folder, tenant, uuid string }
	newest := map[key]*state.Backup{} // of an instance, and without a UUID of its stack
	for b := range st.DistinctBackups() {
		for _, uuid := range []string{b.UUID, ""} {
			if k := (key{b.Store.Folder, b.Instance.Tenant(), uuid}); newest[k] == nil || b.At.After(newest[k].At) {
				newest[k] = b
			}
		}
	}
	faults, checked := map[spec.Address]string{}, map[string]error{}
	readable := map[access]bool{}
	for _, in := range instances {
		k := key{folder: state.FolderStore(in.Backup.Folder, in.Address.Tenant()).Folder, tenant: in.Address.Tenant()}
		err, known := checked[k.folder]
		if !known {
			err = f.checkWritable(k.folder)
			checked[k.folder] = err
		}
		last := newest[k]
		if have, ok := st.BackupSubject(in.Address); ok && newest[key{k.folder, k.tenant, have.UUID}] != nil {
			last = newest[key{k.folder, k.tenant, have.UUID}]
		}
		if err == nil && last != nil && last.Damage == "" {
			err = f.checkReadable(last, readable)
		}
		if err != nil {
			faults[in.Address] = err.Error()
		}
	}
	return faults
}

// Unmounted returns the error for a store that has no file of its newest backup, as an empty mount point has.
func Unmounted(b *state.Backup) error {
	return fmt.Errorf("%s lacks the backup %s: mount it, or copy the backups there; if that one is really lost, "+
		"`novaplan backup verify %[2]s` records that, and backups go on", b.Store, b.ID)
}

// checkWritable returns why Open would fail to write, or a file could not be created afterwards.
func (f Folders) checkWritable(folder string) error {
	dir, creatable, err := f.locate(folder)
	if err != nil {
		return err
	}
	at := dir
	info, err := os.Stat(at)
	for creatable && errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at) {
		at = filepath.Dir(at)
		info, err = os.Stat(at)
	}
	if err != nil || !info.IsDir() {
		return noFolder(dir)
	}
	if err := platform.CheckWritable(at); err != nil {
		return fmt.Errorf("the controller can't write to %s (%w): give its user access, and a service ReadWritePaths",
			at, err)
	}
	return nil
}

// access is what decides whether this user can read a file.
type access struct {
	dir      string
	uid, gid int
	mode     fs.FileMode
}

// probe returns why a file is missing or can't be read. It opens only one file of each access, since an open
// is a round trip on NFS, and there may be thousands.
func probe(dir, name string, readable map[access]bool) error {
	path := filepath.Join(dir, name)
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	uid, gid := platform.OwnerOf(info)
	like := access{dir, uid, gid, info.Mode()}
	if _, known := readable[like]; !known {
		file, err := os.Open(path)
		if err == nil {
			_ = file.Close() // Nothing was written.
		} else if !errors.Is(err, fs.ErrPermission) {
			return err
		}
		readable[like] = err == nil
	}
	if !readable[like] {
		return fs.ErrPermission
	}
	return nil
}

// checkReadable returns an error if the folder of a backup has none of its files, or this user can't read them.
func (f Folders) checkReadable(b *state.Backup, readable map[access]bool) error {
	dir, _, _ := f.locate(b.Store.Folder) // checkWritable has located it.
	for _, name := range FilesOf(b) {
		switch err := probe(dir, filepath.Join(b.Store.Dir, name+suffixOf(b.Store)), readable); {
		case err == nil:
			return nil
		case errors.Is(err, fs.ErrPermission):
			return fmt.Errorf("the controller's user (uid %d) can't read the backups in %s: give the servers' "+
				"users one uid, or one group and then run chgrp -R GROUP and chmod -R g+rwX on backup_dir",
				os.Getuid(), dir)
		}
	}
	return Unmounted(b)
}
