package journal

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// SubfolderStep returns the prefix of the step that names the subfolder of a backup before any file is made there.
func SubfolderStep(id string) string { return "subfolder of " + id + " " }

// StoreOf returns where an attempt puts the backup with an ID. A pool is reached through the instance's host.
func (j Journal) StoreOf(id string) state.BackupStore {
	where := j.Op.Backup.Store
	if where.InPool() {
		where.Host = j.Instance.Host
	}
	for _, dir := range j.StepsWith(SubfolderStep(id)) {
		where.Dir = dir
	}
	return where
}

// PlainRef refers to the plain file of the n-th disk of the backup with an ID, which an attempt puts into a pool.
func (j Journal) PlainRef(id string, n int) disk.Ref {
	where := j.StoreOf(id)
	return disk.At(where.Host, where.Subpool(), backup.PlainFile(id, n))
}
