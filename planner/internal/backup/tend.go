package backup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// listHint ends the messages about a backup that was not found.
const listHint = "`novaplan backup list` shows what there is, and backup scan adds those of a folder or pool."

// TendOnRequest plans the commands that verify, hold, release, discard and look for backups.
func TendOnRequest(given *input.Given, out *draft.Draft) {
	tend(given, out, plan.AskVerifyBackup, state.VerifyBackups, plan.ActVerifyBackup)
	tend(given, out, plan.AskHoldBackup, state.HoldBackups, plan.ActHoldBackup)
	tend(given, out, plan.AskReleaseBackup, state.ReleaseBackups, plan.ActReleaseBackup)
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
		if id := ask.Instance.Label(); !named[id] && checkTended(given.State, out, ask) {
			named[id] = true
			job.Subject, job.IDs, job.Note, change.Reason = ask.Instance, append(job.IDs, id), ask.Reason, draft.AskReason(ask)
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
	if kind == state.HoldBackups {
		change.Details = slices.Insert(change.Details, 0, "with all that it builds on, until an admin releases it")
	}
	if kind == state.ReleaseBackups {
		change.Details = slices.Insert(change.Details, 0, "the next backup of its guest may then delete it")
	}
	addTending(out, kind, job, change)
}

// checkTended reports whether a command can do its work on the backup that it names. Otherwise it adds an error.
func checkTended(st state.State, out *draft.Draft, ask *plan.Ask) bool {
	refuse := func(code, summary, detail string) bool {
		out.Fail(plan.Message{Code: code, Address: ask.Instance, Blocks: true, Summary: summary, Detail: []string{detail}})
		return false
	}
	b, ok := st.Backups.Get(ask.Instance.Label())
	if !ok || b.Address() != ask.Instance {
		u := st.UnfinishedWithID(ask.Instance.Label())
		if u == nil || u.Address() != ask.Instance || ask.Action != plan.AskDiscardBackup {
			return refuse(plan.CodeNoInstance, fmt.Sprintf("there is no %s", ask.Instance), listHint)
		}
		for op := range st.Open() {
			if op.IsBackup() && op.BackedUp() == u.Instance && !op.IsStored() {
				return refuse(plan.CodeTransition, fmt.Sprintf("%s can't be deleted: a backup is to go on with it", u.ID),
					"To give it up, run "+advise.Command("cancel %s", op.ID)+" first.")
			}
		}
		return true
	}
	switch origin := st.OriginOf(b); {
	case ask.Action == plan.AskDiscardBackup && b.Hold != nil && origin == nil:
		return refuse(plan.CodeTransition, fmt.Sprintf("%s can't be deleted: it is %s", b.ID, b.Hold),
			"An admin can run "+advise.Command("backup release %s", b.ID)+" first.")
	case (ask.Action == plan.AskHoldBackup || ask.Action == plan.AskReleaseBackup) && origin != nil:
		return refuse(plan.CodeTransition, fmt.Sprintf("%s belongs to %s, and only that can hold or release it", b.ID, origin),
			"This fleet never deletes its files.")
	}
	return true
}

// describeDiscard says what becomes of the files of discarded backups.
func describeDiscard(st state.State, ids []string) (details []string) {
	foreign := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		b, isFinished := st.Backups.Get(id)
		return !isFinished || st.OriginOf(b) == nil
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
