package reconcile

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// BackupProblems returns why backups of the applied spec would fail. It looks at the folders, and relies on the last
// observation for the hosts, which it updates with the folders.
func (c *Controller) BackupProblems(ctx context.Context) []planner.BackupProblem {
	st, seen := c.rec.State(), observed.Fleet{}
	if st.Desired == nil {
		return nil
	}
	if last := c.LastObservation(); last != nil {
		seen = *last
	}
	seen.BackupFolders = c.checkBackupFolders(ctx, st, nil)
	c.mu.Lock()
	if c.seen != nil && ctx.Err() == nil {
		next := *c.seen
		next.BackupFolders, c.seen = seen.BackupFolders, &next
	}
	c.mu.Unlock()
	return planner.BackupProblems(st, st.Desired.Spec, &seen)
}

// checkBackupFolders returns observed.Fleet.BackupFolders for the applied spec and desired, which may be nil. A mount
// that hangs holds it up only once and briefly, and keeps one thread for each folder. If hosts are named, it skips
// the guests of others.
func (c *Controller) checkBackupFolders(
	ctx context.Context, st state.State, desired *spec.Spec, hosts ...spec.Address,
) map[spec.Address]string {
	subjects := slices.DeleteFunc(withBackupFolders(st, desired), func(want *spec.Instance) bool {
		in, ok := st.Instances.Get(string(want.Address))
		return len(hosts) > 0 && ok && !slices.Contains(hosts, in.Host)
	})
	return c.findFolderFaults(ctx, st, subjects)
}

// findFolderFaults is checkBackupFolders for the given instances. Each folder is checked by itself, because they may be
// different mounts.
func (c *Controller) findFolderFaults(
	ctx context.Context, st state.State, instances []*spec.Instance,
) map[spec.Address]string {
	if len(instances) == 0 {
		return nil
	}
	users := map[string][]*spec.Instance{}
	for _, in := range instances {
		users[in.Backup.Folder] = append(users[in.Backup.Folder], in)
	}
	found := make(chan map[spec.Address]string, len(users))
	for folder, instances := range users {
		go func() { found <- c.checkFolder(ctx, st, folder, instances) }()
	}
	faults := map[spec.Address]string{}
	for range users {
		maps.Copy(faults, <-found)
	}
	if ctx.Err() != nil {
		return nil
	}
	return faults
}

// checkFolder is findFolderFaults for the instances of one folder.
func (c *Controller) checkFolder(
	ctx context.Context, st state.State, folder string, instances []*spec.Instance,
) map[spec.Address]string {
	var found map[spec.Address]string
	if c.folderLooks.run(ctx, folder, c.opts.Connect, func() { found = c.opts.Backups.Faults(st, instances) }) {
		return found
	}
	faults := map[spec.Address]string{}
	for _, in := range instances {
		faults[in.Address] = "the folder " + folder + " for backups doesn't answer: check the controller's mounts"
	}
	return faults
}

// folderLooks holds the running *folderLook of each folder.
type folderLooks struct{ running sync.Map }

type folderLook struct {
	deadline time.Time
	done     chan struct{}
}

// run calls look when the folder's earlier look has ended, and reports whether it has returned within limit. While an
// earlier look is overdue, it gives up at once.
func (l *folderLooks) run(ctx context.Context, folder string, limit time.Duration, look func()) bool {
	for {
		own := &folderLook{deadline: time.Now().Add(limit), done: make(chan struct{})}
		running, isBusy := l.running.LoadOrStore(folder, own)
		if !isBusy {
			go func() {
				look()
				l.running.Delete(folder)
				close(own.done)
			}()
		}
		select {
		case <-running.(*folderLook).done:
			if !isBusy {
				return true
			}
		case <-ctx.Done():
			return false
		case <-time.After(time.Until(running.(*folderLook).deadline)):
			return false
		}
	}
}

// withBackupFolders returns the instances that are backed up to a folder. Those of desired replace those in force.
func withBackupFolders(st state.State, desired *spec.Spec) (all []*spec.Instance) {
	add := func(s *spec.Spec, takes func(tenant string) bool) {
		for in := range s.BackupSubjects {
			if in.Backup != nil && in.Backup.Folder != "" && takes(in.Address.Tenant()) &&
				spec.CheckBackupFolder(in.Backup.Folder, in.Address.Tenant()) == nil {
				all = append(all, in)
			}
		}
	}
	if st.Desired != nil {
		add(st.Desired.Spec, func(tenant string) bool { return desired == nil || tenant != desired.TenantName() })
	}
	if desired != nil {
		add(desired, func(tenant string) bool { return tenant == desired.TenantName() })
	}
	return all
}
