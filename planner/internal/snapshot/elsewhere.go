package snapshot

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// listHint ends the messages about a backup that was not found.
const listHint = "`novaplan backup -list` shows what there is, and -scan adds the backups of a folder or pool."

// storeOf returns where an instance's backups go. The host of a pool is the one that the instance has when the backup
// is made. On failure it adds an error.
func storeOf(given *input.Given, out *draft.Draft, in *spec.Instance) (state.BackupStore, bool) {
	b, tenant := in.Backup, in.Address.Tenant()
	if p := given.Index.Pools[b.Pool]; p != nil {
		return state.BackupStore{Pool: state.Pool{Path: p.Path, Shared: p.Shared}}, true
	}
	err := spec.CheckBackupFolder(b.Folder, tenant) // A spec may come through the API, unchecked by the language.
	if b.Pool != "" {
		err = fmt.Errorf("there is no %s", b.Pool)
	}
	if err != nil {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s can't be backed up: %s", in.Address, err)})
	}
	return state.FolderStore(b.Folder, tenant), err == nil
}

func describeCopy(want *spec.Instance, have *state.Instance) string {
	return fmt.Sprintf("%s to %s", phrase.Count(len(have.BackedUpDisks()), "disk", "disks"),
		cmp.Or(string(want.Backup.Pool), "folder "+want.Backup.Folder))
}

// BackUpOnRequest plans the backup that a one-off command requests.
func BackUpOnRequest(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	if !inst.Want.Backup.Elsewhere() {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: inst.Address(), Source: inst.Source(), Blocks: true,
			Summary: fmt.Sprintf("%s has no place for backups", inst.Address()),
			Detail: []string{
				"Give it a backup block with a pool or a folder, and apply that first:",
				"  backup {", `    interval = "24h"`, `    folder   = "backups"`, "  }",
				"`novaplan snapshot` copies its root disk into its own pool.",
			}})
		return
	}
	if inst.Domain == nil {
		guard.ReportWrongPower(out, inst, "be backed up", "there")
		return
	}
	if store, ok := storeOf(given, out, inst.Want); ok && !guard.RefuseObstacle(out, inst, state.CanSnapshot) {
		j := out.Act(inst, state.TakeSnapshot, plan.ActSnapshot, draft.AskReason(ask))
		j.Op.Kind, j.Op.Backup = state.Elsewhere, &state.BackupJob{Store: store, Asked: true}
		j.Change.Details = []string{"a backup of " + describeCopy(inst.Want, inst.Have)}
	}
}

// RestoreOnRequest plans to replace disks of an instance by those of a backup.
func RestoreOnRequest(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	if guard.RefuseLocked(out, inst, inst.Want.Locked, "restore") ||
		guard.RefuseUnconfirmed(out, inst, "be restored") || guard.RefuseObstacle(out, inst, state.CanSnapshot) {
		return
	}
	if !inst.IsRunningOrStopped() {
		guard.ReportWrongPower(out, inst, "be restored", "running or stopped")
		return
	}
	refuse := func(code, why string, detail ...string) {
		out.Fail(plan.Message{Code: code, Address: inst.Address(), Source: inst.Source(), Blocks: true,
			Summary: fmt.Sprintf("%s can't be restored: %s", inst.Address(), why), Detail: detail})
	}
	if inst.Want.Lifecycle.PreventDestroy {
		refuse(plan.CodePreventDestroy, "it has prevent_destroy",
			"A restore replaces disks. Apply lifecycle.prevent_destroy = false, or restore under another address.")
		return
	}
	b := chooseBackup(given.State, inst.Have, ask.Name)
	if b == nil {
		refuse(plan.CodeNoInstance, "there is no backup "+cmp.Or(ask.Name, "of it that is undamaged"), listHint)
		return
	}
	if _, flaw := given.State.Chain(b); flaw != "" {
		refuse(plan.CodeTransition, flaw, "Choose another with -backup, or mend the files and verify them again.")
		return
	}
	replaced, err := b.Replacements(inst.Have, ask.Disk)
	if err != nil {
		refuse(plan.CodeTransition, err.Error())
		return
	}
	for _, r := range replaced {
		if v := given.Index.Volumes[r.To.Volume.Address]; v != nil && v.Lifecycle.PreventDestroy {
			refuse(plan.CodePreventDestroy, fmt.Sprintf("%s has prevent_destroy", v.Address),
				"Apply lifecycle.prevent_destroy = false for the volume, or restore the other disks with -disk.")
			return
		}
	}
	j := out.Act(inst, state.Rebuild, plan.ActRestoreBackup, draft.AskReason(ask))
	j.Op.Kind, j.Op.Build = state.FromBackup, new(*inst.Have)
	j.Op.Backup = &state.BackupJob{IDs: []string{b.ID}, Disk: ask.Disk}
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning
	var names []string
	for _, r := range replaced {
		if names = append(names, r.To.Name); r.To.Name != r.From.Name {
			names[len(names)-1] += " (from " + r.From.Name + ")"
		}
	}
	j.Change.Details = []string{
		fmt.Sprintf("%s as of %s, from %s", phrase.List(names, 8), phrase.Time(b.At), b.ID),
		"what is replaced goes to the trash for " + phrase.Duration(inst.Have.TrashRetention),
	}
	out.ReplacedDisks += len(replaced) - 1
}

// chooseBackup returns the backup with an ID, or without one the instance's newest that can be restored. An instance
// that has none gets those that were made at its address. Backups of other stacks are never found.
func chooseBackup(st state.State, in *state.Instance, id string) (best *state.Backup) {
	for _, b := range st.Backups.All() {
		switch _, flaw := st.Chain(b); {
		case b.Instance.Tenant() != in.Address.Tenant():
		case b.ID == id:
			return b
		case id != "" || flaw != "" || b.UUID != in.UUID && b.Instance != in.Address:
		case best == nil, b.UUID == in.UUID && best.UUID != in.UUID,
			(b.UUID == in.UUID) == (best.UUID == in.UUID) && b.At.After(best.At):
			best = b
		}
	}
	return best
}

// TendOnRequest plans the commands that verify, discard and look for backups.
func TendOnRequest(given *input.Given, out *draft.Draft) {
	tend(given, out, plan.AskVerifyBackup, state.VerifyBackups, plan.ActVerifyBackup)
	tend(given, out, plan.AskDiscardBackup, state.DiscardBackups, plan.ActDiscard)
	for i := range given.Options.Asks {
		if ask := &given.Options.Asks[i]; ask.Action == plan.AskScanBackups {
			scan(given, out, ask)
		}
	}
}

// tend adds one job for all backups that commands of an action name, so that a chain is read only once.
func tend(given *input.Given, out *draft.Draft, action plan.AskAction, kind state.Kind, shown plan.ChangeAction) {
	job, change := &state.BackupJob{}, &plan.Change{Action: shown}
	for i := range given.Options.Asks {
		ask := &given.Options.Asks[i]
		if ask.Action != action {
			continue
		}
		b, ok := given.State.Backups.Get(ask.Instance.Label())
		if !ok || b.Address() != ask.Instance {
			out.Fail(plan.Message{Code: plan.CodeNoInstance, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("there is no %s", ask.Instance), Detail: []string{listHint}})
		} else if !slices.Contains(job.IDs, b.ID) {
			job.Subject, job.IDs, change.Reason = b.Address(), append(job.IDs, b.ID), draft.AskReason(ask)
		}
	}
	if len(job.IDs) == 0 {
		return
	}
	if more := job.IDs[:len(job.IDs)-1]; len(more) > 0 {
		change.Details = []string{"and " + phrase.List(more, 8)}
	}
	if kind == state.DiscardBackups {
		if b := given.State.Dependent(job.IDs); b != nil {
			out.Fail(plan.Message{Code: plan.CodeTransition, Address: job.Subject, Blocks: true,
				Summary: fmt.Sprintf("%s can't be discarded: %s stands on it", b.Parent, b.ID),
				Detail:  []string{"Discard them together."}})
			return
		}
		change.Details = append(change.Details, "the files are deleted for good")
	}
	addTending(out, kind, job, change)
}

// scan plans to record the backups in a folder or pool. Only the host stack may, because they can be anybody's.
func scan(given *input.Given, out *draft.Draft, ask *plan.Ask) {
	job, why := &state.BackupJob{Subject: ask.Instance}, ""
	switch p := given.Index.Pools[ask.Instance]; {
	case given.IsTenant() || ask.Instance.Tenant() != "":
		why = "only the stack with the hosts can look for backups"
	case ask.Instance == plan.ScannedFolder:
		if err := spec.CheckBackupFolder(ask.Name, ""); err != nil {
			why = err.Error()
		}
		job.Store = state.FolderStore(ask.Name, "")
	case p == nil:
		why = fmt.Sprintf("there is no %s in the spec that was applied last", ask.Instance)
	default:
		job.Store.Pool = state.Pool{Path: p.Path, Shared: p.Shared}
		for i := range given.Spec.Hosts {
			h := &given.Spec.Hosts[i]
			if h.Address == ask.Host || h.Name == string(ask.Host) ||
				ask.Host == "" && (p.Shared || len(given.Spec.Hosts) == 1) {
				job.Store.Host = cmp.Or(job.Store.Host, h.Address)
			}
		}
		if job.Store.Host == "" {
			why = fmt.Sprintf("say with -host on which of the fleet's hosts to read %s", ask.Instance)
		}
	}
	if why != "" {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: ask.Instance, Blocks: true,
			Summary: "can't look for backups: " + why})
		return
	}
	addTending(out, state.ScanBackups, job, &plan.Change{
		Action: plan.ActScanBackups, Reason: draft.AskReason(ask), Details: []string{"in " + job.Store.String()},
	})
}

func addTending(out *draft.Draft, kind state.Kind, job *state.BackupJob, change *plan.Change) {
	change.Address, change.Name = job.Subject, job.Subject.Short()
	out.Add(&draft.Job{
		Op:   state.Operation{Action: state.TendBackups, Kind: kind, Backup: job, Reason: change.Reason},
		From: -1, To: -1,
	}, change)
}
