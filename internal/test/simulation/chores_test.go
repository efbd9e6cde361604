package simulation

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// chores returns what operators, clients and outsiders do besides editWorkload. A new operation needs an entry here, or
// TestEveryOperationIsSimulated fails. An entry that is listed twice happens twice as often.
func (s *simulation) chores() []func() {
	edit := func(change func() string) func() {
		return func() {
			if wanted := change(); wanted != "" {
				s.log("wanted: %s", wanted)
				s.apply(s.randomDuration(5*time.Second, 40*time.Second), plan.Options{AllowPartial: true})
			}
		}
	}
	power := func(p spec.Power) func() { return edit(func() string { return s.editPower(p) }) }
	ask := func(a plan.Ask) func() { return func() { s.askOfAny(a, nil) } }
	isResized := func(in *state.Instance) bool { return in.Kept != nil }
	return []func(){
		edit(s.editVolume), edit(s.editVolume), edit(s.editVolume), edit(s.editVolume), edit(s.deleteVolume),
		edit(s.editPool), edit(s.editNICs), edit(s.editHosts), edit(s.editSeveral), edit(s.editSeveral),
		func() { edit(s.resizeRevertibly)(); s.followWith(s.revertResize, 1, 4) },
		edit(func() string { return pick(s, s.workload.blocks).toggleFlavor() }),
		func() { edit(s.fenceHost)(); s.restoreFromFencedHost(); s.revertMigration() },
		func() { edit(s.fenceHostWithAutostart)(); s.followWith(s.restoreWithAutostart, 0, 1, 3) },
		edit(s.editAutostart), edit(s.editKey),
		edit(s.dropAdopted), edit(s.editAdoptedPool), s.migrateAdopted, s.migrateAdopted,
		power(spec.Rescued), power(spec.Shelved), power(spec.Stopped), power(spec.Paused), power(spec.Suspended),
		ask(plan.Ask{Action: plan.AskReboot}), ask(plan.Ask{Action: plan.AskReboot, Hard: true}),
		ask(plan.Ask{Action: plan.AskMigrate}), ask(plan.Ask{Action: plan.AskMigrate, Cold: true}),
		ask(plan.Ask{Action: plan.AskMigrate, Cold: true}), ask(plan.Ask{Action: plan.AskRebuild}),
		ask(plan.Ask{Action: plan.AskSnapshot}), s.discardSnapshot, s.restoreSnapshot,
		ask(plan.Ask{Action: plan.AskSnapshot, AllDisks: true}), s.restoreSnapshot, s.snapshotGuestWithVolumes,
		ask(plan.Ask{Action: plan.AskSnapshot, Download: true, Disk: "root"}),
		s.snapshotVolume, s.restoreVolume, s.restoreVolume, edit(s.copyVolume), edit(s.copyVolume),
		ask(plan.Ask{Action: plan.AskStart}), ask(plan.Ask{Action: plan.AskStop}),
		ask(plan.Ask{Action: plan.AskStop, Record: true}),
		func() { s.askOfAny(plan.Ask{Action: plan.AskStart}, hasRecordedStop) },
		func() { s.askOfAny(plan.Ask{Action: plan.AskConfirm}, isResized) },
		func() { s.askOfAny(plan.Ask{Action: plan.AskRevert}, isResized) },
		s.backUp, s.backUp, s.backUp, s.restoreBackup, s.restoreBackup, s.restoreBackup,
		func() { s.tendBackup(plan.AskVerifyBackup) }, func() { s.tendBackup(plan.AskDiscardBackup) },
		s.backUpOrRestoreVolume, s.backUpOrRestoreVolume, s.backUpAroundMove, s.backUpAroundMove,
		s.holdBackup, s.holdBackup, func() { s.tendBackup(plan.AskReleaseBackup) }, s.interruptBackup, s.interruptBackup,
		s.scanBackups, s.revertReplacement, s.revertReplacement, s.undelete, s.undelete, s.purge,
		s.restoreFromTrash, s.restoreFromTrash,
		s.actAsClient, s.actAsClient, s.actAsClient, s.actAsClient, s.actAsClient, s.actAsClient,
		s.startByHand, s.undefineByHand, s.unstampByHand, s.snapshotByHand, s.cloneDisk, s.cloneDisk,
		s.deleteImageByHand,
		s.shareFolder, s.shareFolder, s.migrateRevertibly, s.migrateRevertibly, edit(s.shelveLocally),
		s.cancelAfter(s.doChore), s.cancelAfter(edit(s.editPool)), s.cancelAfter(s.rebalance),
		s.failRollout, s.failRollout,
		s.rebalance, func() { s.apply(40*time.Second, plan.Options{AllowPartial: true, MakeRoom: true}) },
	}
}

func hasRecordedStop(in *state.Instance) bool { return in.RecordedStop != nil }

// doChore does the next chore. They come in rounds of random order, so that none is left out for long.
func (s *simulation) doChore() {
	if len(s.round) == 0 {
		s.round = append(s.chores(), s.tpmChores()...)
		s.random.Shuffle(len(s.round), func(i, j int) { s.round[i], s.round[j] = s.round[j], s.round[i] })
		if s.fullEvery == 1 { // Only then are many backups pruned within an hour.
			s.followWith(s.holdBackup, 0, 10)
		}
	}
	chore := s.round[0]
	s.round = s.round[1:]
	chore()
}

// followWith adds a chore to this round, at each of some distances. Under faults, what it needs can take long.
func (s *simulation) followWith(chore func(), distances ...int) {
	for _, later := range distances {
		s.round = slices.Insert(s.round, min(len(s.round), later), chore)
	}
}

// pickFrom returns a random value of a table of the record that fits, or nil. A nil fits takes any.
func pickFrom[T any](s *simulation, table iter.Seq2[string, *T], fits func(*T) bool) *T {
	var all []*T
	for _, v := range table {
		if fits == nil || fits(v) {
			all = append(all, v)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return pick(s, all)
}

// ask plans and approves a one-off command, without waiting for the result. Many are refused.
func (s *simulation) ask(a plan.Ask) { s.askWith(nil, a) }

// askWith is ask with a spec to propose, which may be nil. It returns the approved operations.
func (s *simulation) askWith(part *spec.Spec, a plan.Ask) (ids []string) {
	m, c := s.pickController()
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	opts := plan.Options{Asks: []plan.Ask{a}, Tenant: a.Instance.Tenant()}
	plan, _, err := c.Plan(ctx, part, opts)
	if err == nil && plan.Blocked() != nil {
		err = fmt.Errorf("refused: %+v", plan.Errors)
	}
	var approved planner.Approved
	s.requests++
	if err == nil {
		approved, err = c.Approve(ctx, planner.Approval{
			Spec: part, Options: opts, Base: plan.Base, Digest: plan.Digest, By: "simulated",
			Request: fmt.Sprintf("once-%d", s.requests),
		})
	}
	s.log("%s was asked to %s %s %s %s: %v, stale %t, %v", m.id, a.Action, a.Instance, a.Name, a.Disk,
		approved.Operations, approved.Stale, err)
	return approved.Operations
}

// rebalance spreads or packs the fleet, without waiting for the result.
func (s *simulation) rebalance() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	s.requests++
	wanted := &spec.Rebalance{Strategy: pick(s, []spec.Strategy{spec.Spread, spec.Pack})}
	a := planAndApprove(ctx, c, nil, plan.Options{Rebalance: wanted}, fmt.Sprintf("once-%d", s.requests))
	s.log("%s was asked to %s: %v, stale %t, %v", m.id, wanted.Strategy, a.approved.Operations, a.approved.Stale, a.err)
}

// askOfAny asks something of a random instance that fits, other than those of clients. It mostly passes over those
// that are busy, for which nothing would be planned.
func (s *simulation) askOfAny(a plan.Ask, fits func(*state.Instance) bool) {
	anyway := s.random.IntN(8) == 0
	if in := pickFrom(s, s.newestRecord().Instances.All(), func(in *state.Instance) bool {
		return in.Address.Tenant() != clientStack && (anyway || s.isIdle(in)) && (fits == nil || fits(in))
	}); in != nil {
		a.Instance = in.Address
		s.ask(a)
	}
}

// confirmResizes confirms the resizes that wait for that, which would block the next one.
func (s *simulation) confirmResizes() {
	for _, in := range s.newestRecord().Instances.All() {
		if in.Kept != nil {
			s.ask(plan.Ask{Action: plan.AskConfirm, Instance: in.Address})
		}
	}
}

func (s *simulation) discardSnapshot() {
	if one := pickFrom(s, s.newestRecord().Snapshots.All(), nil); one != nil {
		s.ask(plan.Ask{Action: plan.AskDiscard, Instance: one.Address})
	}
}

func (s *simulation) backUp() {
	wanted := s.newestRecord().Desired
	s.askOfAny(plan.Ask{Action: plan.AskBackup}, func(in *state.Instance) bool {
		return wanted.Index.Instances[in.Address] != nil && wanted.Index.Instances[in.Address].Backup != nil
	})
}

// restoreBackup restores a random backup into the instance at its address, sometimes only one disk of it.
func (s *simulation) restoreBackup() {
	st := s.newestRecord()
	b := pickFrom(s, st.Backups.All(), func(b *state.Backup) bool {
		in, exists := st.Instances.Get(string(b.Instance))
		return exists && s.isIdle(in)
	})
	if b == nil {
		return
	}
	a := plan.Ask{Action: plan.AskRestore, Instance: b.Instance, Name: b.ID}
	if s.random.IntN(4) == 0 {
		a.Disk = pick(s, b.Disks).Name
	}
	s.ask(a)
}

// restoreFromFencedHost restores the newest backup of an instance whose host is fenced.
func (s *simulation) restoreFromFencedHost() {
	st := s.newestRecord()
	s.askOfAny(plan.Ask{Action: plan.AskRestore}, func(in *state.Instance) bool {
		return in.Host.Short() == s.workload.fenced && !in.Pool.Shared && len(st.BackupsOf(in.UUID)) > 0
	})
}

func (s *simulation) restoreSnapshot() {
	if one := pickFrom(s, s.newestRecord().Snapshots.All(), nil); one != nil {
		s.ask(plan.Ask{Action: plan.AskRestore, Instance: one.Of(), Snapshot: one.Address.Short()})
	}
}

func (s *simulation) tendBackup(action plan.AskAction) {
	if b := pickFrom(s, s.newestRecord().Backups.All(), nil); b != nil {
		s.ask(plan.Ask{Action: action, Instance: b.Address()})
	}
}

func (s *simulation) scanBackups() {
	s.ask(pick(s, []plan.Ask{
		{Action: plan.AskScanBackups, Instance: plan.ScannedFolder, Name: "legacy"},
		{Action: plan.AskScanBackups, Instance: s.workload.layout.backupPool()},
	}))
}

// revertReplacement takes back a rebuild or a restore.
func (s *simulation) revertReplacement() {
	replaced := map[string]bool{}
	for _, trash := range s.newestRecord().Trash.All() {
		replaced[trash.UUID] = replaced[trash.UUID] || trash.Was != nil
	}
	s.askOfAny(plan.Ask{Action: plan.AskRevert}, func(in *state.Instance) bool { return replaced[in.UUID] })
}

// undelete gives an instance or a volume in the trash its block again, and brings it back.
func (s *simulation) undelete() {
	returns := s.workload.missingBlocks()
	trash := pickFrom(s, s.newestRecord().Trash.All(), func(t *state.Trash) bool {
		return t.ID == t.UUID && returns[t.Instance] != nil
	})
	if trash == nil {
		return
	}
	returns[trash.Instance]()
	parts := s.workload.parts()
	part := parts[slices.IndexFunc(parts, func(p *spec.Spec) bool { return p.TenantName() == trash.Instance.Tenant() })]
	s.askWith(part, plan.Ask{Action: plan.AskUndelete, Instance: trash.Instance})
}

// missingBlocks returns, for each address that has left the spec and may return, the edit that brings it back.
func (w *workload) missingBlocks() map[spec.Address]func() {
	returns := map[spec.Address]func(){}
	for _, b := range w.blocks {
		if b.count < b.maxCount {
			returns[b.address(b.name).Index(b.count)] = func() { b.count++ }
		}
	}
	for _, v := range w.storage.volumes {
		if !v.wanted {
			returns[v.address()] = func() { v.wanted = true }
		}
	}
	for _, g := range w.storage.legacy {
		if !g.wanted && !g.forgotten {
			returns[g.address()] = func() { g.wanted, g.power = true, spec.Running }
		}
	}
	return returns
}
