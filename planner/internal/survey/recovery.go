package survey

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// admitDamaged decides about an instance that lacks its domain or disks, and reports whether more may be planned.
func (l *Locator) admitDamaged(inst *fleet.Instance, loss Loss) bool {
	ask, isLost := l.given.AskFor(inst.Address()), len(loss.Disks) > 0
	switch {
	case ask != nil && ask.Action == plan.AskRestore,
		ask != nil && ask.Action == plan.AskRebuild && (isLost || mayLackFiles(inst)):
		if inst.Domain != nil && l.refuseLostPool(inst, ask, loss) {
			return false
		}
		if d := inst.Domain; d != nil && d.Power == observed.PowerPaused && loss.leaving.LeavesPool() {
			inst.Domain = new(*d) // The loss has paused it, and it can't be resumed first.
			inst.Domain.Power = observed.PowerRunning
		}
		inst.Recovers = loss.MayBeFinal() && !loss.needsConfirmation()
		return inst.Domain != nil || l.admitRecovery(inst, ask, loss)
	case ask != nil && inst.Domain != nil && ask.Action != plan.AskStart: // A revert, for one, has other disks.
		return true
	case ask != nil && isLost && ask.Action == plan.AskConfirm:
		return l.admitRecovery(inst, ask, loss)
	case ask != nil && isLost && ask.Action != plan.AskUndelete:
		l.draft.Fail(describeLoss(inst, loss, string(ask.Action)))
		return false
	case ask != nil:
		l.refuseAskOfMissing(inst, ask)
		return false
	case loss.leaving.LeavesPool() && !loss.isGivenUp(inst.Want):
		if len(l.given.Options.Asks) == 0 {
			l.draft.WarnUnreached(describeLoss(inst, loss, "be copied to another pool"))
		}
		return false
	case isLost && !loss.isGivenUp(inst.Want):
		if len(l.given.Options.Asks) == 0 {
			l.draft.WarnUnreached(describeLoss(inst, loss, "start"))
		}
		return inst.Domain != nil && inst.Want != nil && inst.Want.State == spec.Stopped
	case inst.Domain != nil:
		return true
	}
	j := l.restoreMissing(inst)
	if j != nil && (isLost || lacksFiles(inst)) { // Swap and a config drive are no loss, and are made again.
		markRecovery(j, loss.Disks)
	}
	return j != nil
}

// mayLackFiles reports whether any file of an instance is missing, or lies in a pool that plans don't list.
func mayLackFiles(inst *fleet.Instance) bool {
	return inst.Have.Pool.Traits().Networked || lacksFiles(inst)
}

func lacksFiles(inst *fleet.Instance) bool {
	return slices.ContainsFunc(inst.Have.Disks, func(d state.Disk) bool { return inst.Host.Observed.Lacks(d.Path) })
}

func describeLoss(inst *fleet.Instance, loss Loss, verb string) plan.Message {
	return plan.Message{Code: plan.CodeMissing, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: %s", inst.Address(), verb, loss.Problem()), Detail: loss.Advice()}
}

// admitRecovery lets a command treat a missing domain as one that is off, if it can't be on another host.
func (l *Locator) admitRecovery(inst *fleet.Instance, ask *plan.Ask, loss Loss) bool {
	m := plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: it is missing on %s", inst.Address(), ask.Action, inst.Host.Name())}
	switch {
	case loss.unmounted:
		m = describeLoss(inst, loss, string(ask.Action))
	case !l.isNowhereElse(inst):
		m.Detail = []string{"It may be on another host; see the warning about it."}
	default:
		inst.Domain = &observed.Domain{Power: observed.PowerOff, Cluster: l.given.ClusterID()}
		return l.CheckNameFree(inst.Address(), inst.Source(), inst.Have.Domain, inst.Host)
	}
	l.draft.Fail(m)
	return false
}

// CompleteRecovery has a requested restore, rebuild or confirmation make up for a missing domain and files.
func (l *Locator) CompleteRecovery(inst *fleet.Instance) {
	jobs, d := l.draft.JobsOf(inst.Address()), inst.Domain
	if d.UUID == "" { // See admitRecovery.
		d = nil
	}
	for _, j := range jobs {
		if j.Op.Action == state.Confirm && d == nil {
			markRecovery(j, nil)
		}
	}
	loss := FindLoss(l.given, inst.Have, d)
	i := slices.IndexFunc(jobs, func(j *draft.Job) bool { return j.Op.Action == state.RebuildOrRestore })
	if i < 0 || d != nil && len(loss.Disks) == 0 || loss.unmounted {
		return
	}
	j, blank := jobs[i], []state.NamedDisk(nil)
	for _, disk := range loss.Disks {
		isReplaced, isSaved := findReplacement(l.given.State, &j.Op, inst.Have, disk)
		if !isReplaced && (isSaved || disk.Boots()) {
			m := describeLoss(inst, loss, "be restored without "+disk.Name)
			m.Blocks = true
			l.draft.Fail(m)
			l.draft.RemoveJobs(func(other *draft.Job) bool { return other == j })
			return
		} else if !isReplaced {
			blank = append(blank, disk)
		}
	}
	if len(loss.Disks) > 0 && !loss.leaving.LeavesPool() {
		j.Change.Details = append(j.Change.Details, loss.Problem()+"; if that isn't mounted, mount it instead")
	}
	if replica, _ := loss.newestReplica(); replica != nil && len(loss.Disks) > 0 {
		j.Change.Details = append(j.Change.Details, fmt.Sprintf("its replica on %s has the lost data as of %s, which "+
			"goes to the trash; `novaplan plan` says how to start on that instead",
			l.given.HostName(replica.Host), phrase.Time(replica.At)))
	}
	if inst.Have.Rescued() {
		j.Change.Details = append(j.Change.Details,
			"it boots its own root disk; the next apply rescues it again if its block still says so")
	}
	markRecovery(j, blank)
	loss.markNewPools(j)
	loss.renameLogicalVolumes(j)
}

// renameLogicalVolumes gives new names to the logical volumes that come back empty. They must be zeroed, and under its
// recorded name a new one couldn't be told from the lost one, should that return.
func (l Loss) renameLogicalVolumes(j *draft.Job) {
	r := j.Op.Recovery
	for _, d := range l.in.Disks {
		isBlank, pool := slices.Contains(r.Blank, d.Path), l.in.PoolOf(d)
		isLostSwap := d.Role == "swap" && l.given.Observed.Hosts[l.in.Host].Lacks(d.Path)
		if !isBlank && !isLostSwap || pool.Traits().Thin || r.Relocates(d) {
			continue
		}
		if r.Pools == nil {
			r.Pools = map[string]state.Pool{}
		}
		r.Pools[d.Path] = pool
		if isBlank {
			j.Change.Details = append(j.Change.Details,
				d.Path+" stays in the trash until you purge it, in case it comes back")
		}
	}
}

// findReplacement reports whether a rebuild or restore replaces a disk, and whether its source has that disk.
func findReplacement(
	st state.State, op *state.Operation, in *state.Instance, d state.NamedDisk,
) (isReplaced, isSaved bool) {
	var source *state.Backup
	switch {
	case op.Backup == nil:
		return d.Role == "root", false
	case op.Backup.Snapshot != nil:
		source = op.Backup.Snapshot.AsBackup()
	default:
		source, _ = st.Backups.Get(op.Backup.IDs[0])
	}
	pairs, _ := source.Replacements(in, op.Backup.Disk) // The job was planned with these.
	return slices.ContainsFunc(pairs, func(p state.Replacement) bool { return p.To.Index == d.Index }),
		nameInBackup(source, in, d) != ""
}

func markRecovery(j *draft.Job, blank []state.NamedDisk) {
	j.Op.Recovery = &state.Recovery{}
	for _, d := range blank {
		j.Op.Recovery.Blank = append(j.Op.Recovery.Blank, d.Path)
	}
	if len(blank) > 0 {
		j.Change.Details = append(j.Change.Details,
			"EMPTY, because the file is lost: "+phrase.List(diskNames(blank), 8))
	}
}

// WarnLostStorage reports the files and pools that are missing, apart from the disks of guests.
func WarnLostStorage(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	warnLostFiles(given, hosts, out)
	warnLostPools(given, out)
}

// warnLostFiles reports the snapshots, detached volumes and shelved instances whose files their hosts don't find.
func warnLostFiles(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if len(given.Options.Asks) > 0 ||
		!slices.ContainsFunc(hosts.All, func(h *fleet.Host) bool { return h.Reachable && len(h.Observed.Absent) > 0 }) {
		return
	}
	const removeBlock = "remove its block and apply"
	warn := func(a, host spec.Address, file, remedy string) {
		if hosts.Lacks(host, file) && given.Owns(a) && !slices.Contains(out.Discard, a) {
			out.WarnUnreached(plan.Message{Code: plan.CodeMissing, Address: a,
				Summary: fmt.Sprintf("%s doesn't find the file of %s", given.HostName(host), a),
				Detail:  []string{"If its storage isn't mounted, mount it.", "If the data is lost, " + remedy + "."}})
		}
	}
	for _, s := range given.State.Snapshots.All() {
		remedy := removeBlock
		if s.Asked || s.ScheduledFor != "" {
			remedy = "run " + advise.Command("snapshot delete %s", s.Address)
		}
		warn(s.Address, s.Host, s.Disk.Path, remedy)
	}
	for _, v := range given.State.Volumes.All() {
		if v.Instance == "" && given.Index.Volumes[v.Address] != nil {
			warn(v.Address, v.Host, v.Path, removeBlock)
		}
	}
	for _, s := range given.State.Shelved.All() {
		if len(s.Images) > 0 && (s.Replica == nil || hosts.LacksImages(*s.Replica)) {
			warn(s.Instance.Address, s.Host, s.Images[0].Disk.Path, removeBlock)
		}
	}
}
