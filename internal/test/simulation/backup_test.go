package simulation

import (
	"context"
	"errors"
	"io"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These count like kinds of operations.
const (
	incrementalBackup = "incremental backup"
	comparedBackup    = "compared backup"
	resumedBackup     = "backup that has gone on"
	poolBackup        = "backup in a subfolder of a pool"
	folderBackup      = "backup in a folder"
)

// backupFolders returns the folders that all members mount.
func (s *simulation) backupFolders() backup.Folders {
	return backup.Folders{Root: filepath.Join(s.dir, "backups"), Simulated: true}
}

func (c coverage) noteBackup(b *state.Backup) {
	for name, applies := range map[string]bool{
		incrementalBackup: b.Parent != "",
		comparedBackup:    slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool { return d.Compared }),
		resumedBackup:     slices.ContainsFunc(b.Stems(), func(stem string) bool { return !strings.HasPrefix(stem, b.ID) }),
		poolBackup:        b.Store.InPool() && b.Store.Dir != "",
		folderBackup:      b.Store.Folder != "",
	} {
		if applies {
			c[name]++
		}
	}
}

// readBackupFile returns the blocks in the file of a backup's n-th disk. It calls no host.
func (s *simulation) readBackupFile(st state.State, b *state.Backup, n int) (data sim.Data, err error) {
	if b.Store.InPool() {
		for _, p := range b.PartsOf(n) {
			if !p.IsPlain() {
				s.harnessf("backup %s is in a pool, and isn't a plain file", b.ID)
			}
			var part sim.Data
			for i := 0; i <= hostCount && (i == 0 || err != nil); i++ { // Not every host has the share mounted.
				part, err = s.readFile(hostName(i), path.Join(b.Store.Subpool().Path, backup.FileOf(p)))
			}
			if data = part.Over(data); err != nil {
				break
			}
		}
		return data, err
	}
	access := backup.Access{Spec: st.Whole(), Unseal: unseal, Folders: s.backupFolders()}
	store, err := access.Folders.Open(b.Store.Folder, false)
	if err != nil {
		return data, err
	}
	store = access.WithKey(backup.Within(store, b.Store.Dir), b.Store.Key)
	for _, p := range b.PartsOf(n) {
		f := backup.DiskFile{BackupPart: p, Bytes: b.Disks[n].Bytes}
		err = errors.Join(err, backup.LoadDisk(context.Background(), store, f, func(r io.Reader) error {
			file, err := io.ReadAll(r)
			data = sim.ParseData(file).Over(data)
			return err
		}))
	}
	return data, err
}

// backUpAroundMove backs a guest up, moves it as a drain does, and backs it up again.
func (s *simulation) backUpAroundMove() {
	st := s.newestRecord()
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		want := st.Desired.Index.Instances[in.Address]
		return want != nil && want.Backup != nil && s.isIdle(in)
	})
	if in == nil {
		return
	}
	ask := func(action plan.AskAction) func() {
		return func() { s.ask(plan.Ask{Action: action, Instance: in.Address}) }
	}
	ask(plan.AskBackup)()
	s.followWith(ask(plan.AskMigrate), 1)
	s.followWith(ask(plan.AskBackup), 5, 9)
}

// holdBackup backs a guest up, holds that backup, and makes enough later ones to push it out.
func (s *simulation) holdBackup() {
	st := s.newestRecord()
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		return s.isIdle(in) && st.Desired.BackupRules(in.Address).HasPlace()
	})
	if in == nil {
		return
	}
	backUp := func() { s.ask(plan.Ask{Action: plan.AskBackup, Instance: in.Address}) }
	backUp()
	s.followWith(func() {
		if all := s.newestRecord().BackupsOf(in.UUID); len(all) > 0 {
			s.ask(plan.Ask{Action: plan.AskHoldBackup, Instance: all[0].Address(), Reason: "evidence"})
		}
	}, 1)
	s.followWith(backUp, 2, 3, 5, 7)
}

// checkHolds reports a backup that has left the record although it was held, or one that it builds on.
func (r *recorder) checkHolds(st state.State) {
	for _, held := range r.last.Backups.All() {
		if held.Hold == nil {
			continue
		}
		chain, _ := r.last.Chain(held)
		for _, b := range append(chain, held) {
			if _, stays := st.Backups.Get(b.ID); !stays {
				r.sim.failf("I2, custody: the held backup %s has lost %s", held.ID, b.ID)
			}
		}
	}
}

// interruptBackup asks for a backup, which is to stall, and for a later one that can go on with it.
func (s *simulation) interruptBackup() {
	s.mu.Lock()
	if s.releaseStall == nil {
		s.releaseStall = &releaseStall{lasts: s.randomDuration(20*time.Second, maxStall)}
	}
	s.mu.Unlock()
	s.backUp()
	s.followWith(func() {
		if u := pickFrom(s, s.newestRecord().Unfinished.All(), nil); u != nil {
			s.ask(plan.Ask{Action: plan.AskBackup, Instance: u.Instance})
		}
	}, 2, 6)
}

// releaseStall is a fault that waits for a backup to store a part or to release its guest. That backup stalls, and
// meanwhile something happens to the guest, its host or the leader.
type releaseStall struct {
	lasts  time.Duration
	member *member // whose backup has stalled; nil until then
	op     state.Operation
}

// stallIfReleased is called after a step is committed. ctx ends when the member stops leading.
func (s *simulation) stallIfReleased(ctx context.Context, m *member, st state.State, step *state.Step) {
	op, ok := st.Operations.Get(step.Operation)
	hasPart := step.Backups != nil && step.Backups.Unfinished != nil && len(step.Backups.Unfinished.Disks) > 0
	if !ok || !hasPart && !(op.IsReleased() && strings.HasPrefix(step.Step, state.StepReadPrefix)) {
		return
	}
	s.mu.Lock()
	stall := s.releaseStall
	caught := stall != nil && stall.member == nil
	if caught {
		stall.member, stall.op = m, *op.WithGuest()
		if in, ok := st.Instances.Get(string(op.Instance)); ok {
			stall.op.From = in.Host
		}
	}
	s.mu.Unlock()
	if caught {
		s.log("%s stalls in operation %s, which backs up %s", m.id, op.ID, op.BackedUp())
		select {
		case <-ctx.Done():
		case <-time.After(stall.lasts):
		}
	}
}

// injectBackupFault acts on a backup that has stalled, or else sometimes waits for the next one.
func (s *simulation) injectBackupFault() {
	s.mu.Lock()
	stall := s.releaseStall
	isCaught := stall != nil && stall.member != nil
	if isCaught {
		s.releaseStall = nil
	} else if stall == nil && s.random.IntN(6) == 0 {
		s.releaseStall = &releaseStall{lasts: s.randomDuration(20*time.Second, maxStall)}
	}
	s.mu.Unlock()
	if !isCaught {
		return
	}
	if now, ok := s.newestRecord().Operations.Get(stall.op.ID); !ok || now.Phase.Final() || now.IsStored() {
		return
	}
	deeds := s.deedsBesideBackup(stall)
	name := pick(s, slices.Sorted(maps.Keys(deeds)))
	s.log("while %s is stored: %s", stall.op.ID, name)
	s.counts.Storing++
	deeds[name]()
}

// deedsBesideBackup returns what may happen while a backup is being stored, by name.
func (s *simulation) deedsBesideBackup(stall *releaseStall) map[string]func() {
	host, lasts := stall.op.From.Short(), s.randomDuration(30*time.Second, 4*time.Minute)
	ask := func(a plan.Ask) func() {
		a.Instance = stall.op.BackedUp()
		return func() { s.ask(a) }
	}
	return map[string]func(){
		"its leader is killed":  func() { s.midway = true; s.killMember(stall.member) },
		"its leader is paused":  func() { s.midway = true; s.pause(stall.member) },
		"its host dies":         func() { s.startOutage(host, sim.Down, lasts) },
		"its pool hangs":        func() { s.hangPool(host, sharedFolder, lasts) },
		"its guest moves":       ask(plan.Ask{Action: plan.AskMigrate}),
		"its guest is rebuilt":  ask(plan.Ask{Action: plan.AskRebuild}),
		"its guest is restored": ask(plan.Ask{Action: plan.AskRestore}),
		"its guest is reset":    ask(plan.Ask{Action: plan.AskReboot, Hard: true}),
		"another is asked for":  ask(plan.Ask{Action: plan.AskBackup}),
		"its host is drained": func() {
			for i, mode := range s.workload.modes {
				if hostName(i) == host && mode != spec.ModeDrain {
					s.log("wanted: %s", s.toggleDrainOf(i))
					s.apply(10*time.Second, plan.Options{AllowPartial: true})
				}
			}
		},
	}
}
