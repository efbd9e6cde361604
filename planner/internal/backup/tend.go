package backup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// listHint ends the messages about a backup that was not found.
const listHint = "`novaplan backup list` shows what there is, and backup scan adds those of a folder or pool."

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
	named := map[string]bool{}
	for i := range given.Options.Asks {
		ask := &given.Options.Asks[i]
		if ask.Action != action {
			continue
		}
		b, ok := given.State.Backups.Get(ask.Instance.Label())
		if !ok || b.Address() != ask.Instance {
			out.Fail(plan.Message{Code: plan.CodeNoInstance, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("there is no %s", ask.Instance), Detail: []string{listHint}})
		} else if !named[b.ID] {
			named[b.ID] = true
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
				Summary: fmt.Sprintf("%s can't be deleted: %s depends on it", b.Parent, b.ID),
				Detail:  []string{"Name it too, and any that depend on it. `novaplan backup list` shows them."}})
			return
		}
		change.Details = append(change.Details, describeDiscard(given.State, job.IDs)...)
	}
	addTending(out, kind, job, change)
}

// describeDiscard says what becomes of the files of discarded backups.
func describeDiscard(st state.State, ids []string) (details []string) {
	foreign := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		b, _ := st.Backups.Get(id)
		return st.OriginOf(b) == nil
	})
	if len(foreign) < len(ids) {
		details = append(details, "the files are deleted for good")
	}
	if len(foreign) > 0 {
		details = append(details, "another fleet's files stay, and only the record forgets "+phrase.List(foreign, 8))
	}
	return details
}

// scan plans to record the backups in a folder or pool. Only the host stack may, because they can be anybody's.
func scan(given *input.Given, out *draft.Draft, ask *plan.Ask) {
	job, err := &state.BackupJob{Subject: ask.Instance}, error(nil)
	switch {
	case given.IsTenant() || ask.Instance.Tenant() != "":
		err = errors.New("only the stack with the hosts can look for backups")
	case ask.Instance == plan.ScannedFolder:
		job.Store, err = state.FolderStore(ask.Name, ""), spec.CheckBackupFolder(ask.Name, "")
	case ask.Instance.Kind() != "pool" && ask.Instance.Kind() != "bucket":
		err = fmt.Errorf("%s is no pool", ask.Instance)
	default:
		job.Store, err = given.State.StoreAt(string(ask.Instance), ask.Host)
	}
	if err != nil {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: ask.Instance, Blocks: true,
			Summary: "can't look for backups: " + err.Error()})
		return
	}
	job.Awaited = given.NewlyAwaited(given.Options.Awaited)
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
