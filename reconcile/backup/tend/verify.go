package tend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// verifier holds the state of one call of Verify.
type verifier struct {
	Inspector
	firstProblem string // Damage in a backup's own store is no such problem, because the record has it.
}

// Verify reads all files of the backups with these IDs, of their parents and of their copies, and records which are
// damaged. It goes on when a store fails, because that is when the other stores matter, and fails at the end.
func (t *Tender) Verify(ctx context.Context, ids []string) error {
	st, done := t.Record.State(), map[string]bool{}
	v := &verifier{Inspector: t.NewInspector()}
	for _, named := range Lookup(st, ids) {
		chain, _ := st.Chain(named)
		for _, b := range chain {
			if done[b.ID] {
				continue
			}
			done[b.ID] = true
			for _, where := range b.Places() {
				if err := v.verifyIn(ctx, b, where); err != nil {
					return err
				}
			}
		}
	}
	return v.conclude(ids)
}

// verifyIn reads a backup in one of its stores, and records the result. A damaged copy is forgotten.
func (v *verifier) verifyIn(ctx context.Context, b *state.Backup, where state.BackupStore) error {
	if err := v.Supervisor.Announce("verifying " + b.ID); err != nil {
		return err
	}
	l, isCopy := v.list(ctx, where, b), where != b.Store
	err := l.err
	if err == nil && isCopy && where.Bucket == "" && !backup.HasAny(l.files, b) {
		err = errors.New("none of its files is there: mount that place, or scan it to forget the copy")
	}
	if err == nil {
		err = backup.Verify(ctx, v.Verifying(l.store, b), b)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case v.Supervisor.IsInterruption(err):
		return err
	case err != nil && !errors.Is(err, backup.ErrDamaged):
		v.complain(fmt.Sprintf("%s can't be read in %s: %s", b.ID, where, err))
		if !isCopy || where.Managed { // A user's copy may be put away.
			why := map[string]string{b.ID: fmt.Sprintf("in %s: %s", where, err)}
			return v.Record.CommitBackups(ctx, &state.BackupNews{Unreadable: why})
		}
	case !isCopy:
		return v.NoteDamage(ctx, b.ID, err)
	case err != nil:
		v.complain(fmt.Sprintf("the copy of %s in %s no longer counts, it is %s", b.ID, where, err))
		return v.replaceCopy(ctx, b.ID, where)
	}
	return nil
}

// complain keeps the first problem for the error of Verify, and warns of the others.
func (v *verifier) complain(problem string) {
	if v.firstProblem == "" {
		v.firstProblem = problem
	} else {
		v.Supervisor.Warn(problem)
	}
}

// conclude returns an error if one of the backups can't be restored, or there was another problem.
func (v *verifier) conclude(ids []string) error {
	var flaws, findings []string
	st := v.Record.State()
	for _, b := range Lookup(st, ids) {
		if chain, flaw := st.Chain(b); flaw != "" {
			if !slices.ContainsFunc(chain, func(link *state.Backup) bool { return len(link.Copies) == 0 }) {
				flaw += fmt.Sprintf("; a restore with -from takes the copy in %s", b.Copies[0])
			}
			flaws = append(flaws, flaw)
		}
	}
	if len(flaws) > 0 {
		findings = append(findings, fmt.Sprintf("%d of %d can't be restored: %s", len(flaws), len(ids), flaws[0]))
	}
	if v.firstProblem != "" {
		findings = append(findings, v.firstProblem)
	}
	if len(findings) > 0 {
		return errors.New(strings.Join(findings, "; and "))
	}
	return nil
}

// Verifying returns a view of a store that reports each read of a disk of b as the progress of its verification.
func (t *Tender) Verifying(store backup.Store, b *state.Backup) backup.Store {
	return tappedStore{store, b, func(_ context.Context, d state.BackupDisk, done int64, w io.Writer) io.Writer {
		return io.MultiWriter(w, t.Supervisor.Meter("verifying "+d.Name+" of "+b.ID, done, d.StoredBytes))
	}}
}

// tappedStore lets tap wrap the writer that receives a file of a disk of a backup. done is how many of the disk's stored
// bytes lie before that.
type tappedStore struct {
	backup.Store
	b   *state.Backup
	tap func(ctx context.Context, d state.BackupDisk, done int64, w io.Writer) io.Writer
}

// tapped returns the writer for a file from an offset on.
func (s tappedStore) tapped(ctx context.Context, name string, offset int64, w io.Writer) io.Writer {
	for n, d := range s.b.Disks {
		done := offset
		for _, p := range s.b.PartsOf(n) {
			if name == backup.FileOf(p) {
				return s.tap(ctx, d, done, w)
			}
			done += p.StoredBytes
		}
	}
	return w
}

// Get implements backup.Store.
func (s tappedStore) Get(ctx context.Context, name string, w io.Writer) error {
	return s.Store.Get(ctx, name, s.tapped(ctx, name, 0, w))
}

// Open implements backup.Store.
func (s tappedStore) Open(ctx context.Context, name string) (backup.Ranges, error) {
	f, err := s.Store.Open(ctx, name)
	return backup.Ranges{Bytes: f.Bytes, Get: func(ctx context.Context, offset, length int64, w io.Writer) error {
		return f.Get(ctx, offset, length, s.tapped(ctx, name, offset, w))
	}}, err
}

// Checksum implements backup.Checksummer.
func (s tappedStore) Checksum(ctx context.Context, name string) (hypervisor.FileSum, error) {
	if host, ok := s.Store.(backup.Checksummer); ok {
		return host.Checksum(ctx, name)
	}
	return hypervisor.FileSum{}, errors.ErrUnsupported
}
