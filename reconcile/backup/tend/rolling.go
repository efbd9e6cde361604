package tend

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// DueForVerifying returns the older backups whose turn has come with made.
func (t *Tender) DueForVerifying(made *state.Backup) []*state.Backup {
	st := t.Record.State()
	if rules := st.Desired.BackupRules(made.Instance); rules.HasPlace() && !t.savesDownloads(made.Store) {
		return st.ToVerify(made, rules, time.Now())
	}
	return nil
}

func (t *Tender) savesDownloads(where state.BackupStore) bool {
	bucket := t.Record.State().Whole().BucketAt(where.Bucket)
	return bucket != nil && bucket.TrustChecksums
}

// VerifyInTurn reads the backups that are DueForVerifying, and records which are damaged. That is no fault of the new
// backup, so it only warns of what it finds.
func (t *Tender) VerifyInTurn(ctx context.Context, made *state.Backup) error {
	v := &verifier{Inspector: t.NewInspector()}
	for _, old := range t.DueForVerifying(made) {
		if err := v.verifyOld(ctx, old.ID); err != nil {
			return err
		}
	}
	if v.firstProblem != "" {
		t.Supervisor.Warn(v.firstProblem)
	}
	return nil
}

// verifyOld reads a backup in its stores, unless it was deleted meanwhile. It leaves out the stores that have left the
// spec, and the buckets whose blocks say that downloads are to be saved.
func (v *verifier) verifyOld(ctx context.Context, id string) error {
	b, ok := v.Record.State().Backups.Get(id)
	if !ok {
		return nil
	}
	for _, where := range b.Places() {
		if v.hasLeftSpec(where) || v.savesDownloads(where) {
			continue
		}
		if err := v.verifyIn(ctx, b, where); err != nil {
			return err
		}
	}
	if now, ok := v.Record.State().Backups.Get(id); ok && now.Damage != "" {
		v.complain(fmt.Sprintf("the older backup %s is damaged: %s", id, now.Damage))
	}
	return nil
}
