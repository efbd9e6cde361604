package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
)

func verifyBackupSteps() []Step {
	return []Step{{Name: "verify", Do: verifyBackups,
		Does: "Read all files of the backups, their parents and their copies, and record which are damaged."}}
}

// backupVerifier goes on when a place fails, because that is when the others matter.
type backupVerifier struct {
	*Runner
	inspector backupInspector
	problems  []string // other than damage in a backup's first place
}

func verifyBackups(ctx context.Context, r *Runner) error {
	st, read := r.env.Record.State(), map[string]bool{}
	v := &backupVerifier{Runner: r, inspector: r.newBackupInspector()}
	for _, named := range r.namedBackups(st) {
		chain, _ := st.Chain(named)
		for _, b := range chain {
			if read[b.ID] {
				continue
			}
			read[b.ID] = true
			for _, where := range b.Places() {
				if err := v.verify(ctx, b, where); err != nil {
					return err
				}
			}
		}
	}
	return v.conclude()
}

// verify reads a backup in one of its places, and records the result. A damaged copy is forgotten.
func (v *backupVerifier) verify(ctx context.Context, b *state.Backup, where state.BackupStore) error {
	if v.isAborted() {
		return ErrAborted
	}
	v.report(planner.Progress{Step: "verifying " + b.ID})
	store, isCopy := v.inspector.list(ctx, where), where != b.Store
	found := store.err
	if found == nil && isCopy && where.Bucket == "" && !backup.HasAny(store.files, b) {
		found = errors.New("none of its files is there: mount that place, or scan it to forget the copy")
	}
	if found == nil {
		found = backup.Verify(ctx, verifyingStore{store.Store, v.Runner, b}, b)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case isUnanswered(found), isAnyOf(found, ErrAborted, ErrLost):
		return found
	case found != nil && !errors.Is(found, backup.ErrDamaged):
		v.complain(fmt.Sprintf("%s can't be read in %s: %s", b.ID, where, found))
	case !isCopy:
		return v.noteDamage(ctx, b.ID, found)
	case found != nil:
		v.complain(fmt.Sprintf("the copy of %s in %s no longer counts, it is %s", b.ID, where, found))
		return v.replaceCopy(ctx, b.ID, where)
	}
	return nil
}

// complain leaves the first problem to the operation's error, and warns of the others.
func (v *backupVerifier) complain(problem string) {
	v.problems = append(v.problems, problem)
	if len(v.problems) > 1 {
		v.warn(problem)
	}
}

func (v *backupVerifier) conclude() error {
	var flaws, findings []string
	st := v.env.Record.State()
	for _, b := range v.namedBackups(st) {
		if chain, flaw := st.Chain(b); flaw != "" {
			if !slices.ContainsFunc(chain, func(link *state.Backup) bool { return len(link.Copies) == 0 }) {
				flaw += fmt.Sprintf("; a restore with -from takes the copy in %s", b.Copies[0])
			}
			flaws = append(flaws, flaw)
		}
	}
	if len(flaws) > 0 {
		findings = []string{fmt.Sprintf("%d of %d can't be restored: %s", len(flaws), len(v.op.Backup.IDs), flaws[0])}
	}
	if findings = append(findings, v.problems[:min(1, len(v.problems))]...); len(findings) > 0 {
		return errors.New(strings.Join(findings, "; and "))
	}
	return nil
}
