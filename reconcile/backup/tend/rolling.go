package tend

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// VerifyInTurn reads the older backups whose turn has come with made, and records which are damaged. That is no fault of
// the new backup, so it only warns of what it finds.
func (t *Tender) VerifyInTurn(ctx context.Context, made *state.Backup) error {
	st := t.Record.State()
	rules := st.Desired.BackupRules(made.Instance)
	if !rules.Elsewhere() || st.Level < state.LevelDrift {
		return nil
	}
	v := &verifier{Inspector: t.NewInspector()}
	for _, old := range st.ToVerify(made, rules, time.Now()) {
		if err := v.verifyOld(ctx, old.ID); err != nil {
			return err
		}
	}
	if v.firstProblem != "" {
		t.Supervisor.Warn(v.firstProblem)
	}
	return nil
}

// verifyOld reads a backup in the stores that are still in the spec, unless it was deleted meanwhile.
func (v *verifier) verifyOld(ctx context.Context, id string) error {
	b, ok := v.Record.State().Backups.Get(id)
	if !ok {
		return nil
	}
	for _, where := range b.Places() {
		if v.hasLeftSpec(where) {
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
