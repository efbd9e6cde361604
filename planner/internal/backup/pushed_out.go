package backup

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// mostNamed is how many backups a line of a plan names.
const mostNamed = 20

// describePushedOut names the backups that are deleted once a job has made its own.
func describePushedOut(given *input.Given, have *state.Instance, rules *spec.Backup, job *state.BackupJob) (lines []string) {
	if given.Options.Unasked { // Nobody reads that plan.
		return nil
	}
	ids, ifFull := given.State.PushedOut(have, job, rules, given.Now)
	if len(ids) > 0 {
		lines = append(lines, "then deletes for good "+phrase.List(ids, mostNamed))
	}
	if len(ifFull) > 0 {
		lines = append(lines, "if it has to be a full copy, it deletes for good "+phrase.List(ifFull, mostNamed))
	}
	return lines
}

// warnKeptLess warns of the edits that have backups deleted sooner.
func warnKeptLess(given *input.Given, out *draft.Draft) {
	all := given.State.FindKeptLess(given.Spec, given.Desired.Base)
	if len(all) == 0 {
		return
	}
	var ids []string
	for _, one := range all {
		for _, b := range given.State.Prunable(one.Newest, given.Index.BackupSubject(one.Address).Backup) {
			ids = append(ids, b.ID)
		}
	}
	first := given.Index.BackupSubject(all[0].Address)
	m := plan.Message{Code: plan.CodeFewerBackups, Address: first.Address, Source: first.Source,
		Summary: fmt.Sprintf("the backups of %s will be deleted sooner than before", state.NameKeptLess(all))}
	if len(ids) > 0 {
		m.Detail = []string{"The next backups delete at least " + phrase.List(ids, mostNamed) + " for good."}
	}
	m.Detail = append(m.Detail, advise.Command("backup hold %s", all[0].Newest.Instance)+" keeps those that you still need.")
	out.Warn(m)
}
