package takeover

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// abandonIfOldCopy abandons the open operations of a record that is an old copy. They have ended on the hosts since,
// and continuing them would duplicate guests. It must run before the hosts are claimed for this record.
func (e Env) abandonIfOldCopy(ctx context.Context, desired *spec.Spec, by string) error {
	seen, err := e.Hosts.Observe(ctx, desired)
	if err != nil {
		return err
	}
	if err := e.checkReplacements(ctx, desired, seen); err != nil {
		return err
	}
	hosts, epoch := planner.Behind(e.Record.State(), seen)
	if len(hosts) == 0 {
		return nil
	}
	outdate := state.Outdate{By: by, Incomplete: true,
		Why: "this record was an old copy, and this was under way in it: " +
			state.OutcomeUnknown}
	outdate.Hold = e.Record.State().Restoration == nil // Its specs are as old as those of an archive.
	for i := range desired.Hosts {
		outdate.Unread = append(outdate.Unread, desired.Hosts[i].Address)
	}
	if err := commit.One(ctx, e.Record, state.Command{Outdate: &outdate}); err != nil {
		return fmt.Errorf("give up what is under way in an old copy: %w", err)
	}
	e.Log.Warn("the record was an old copy", "hosts_ahead", len(hosts), "epoch", epoch)
	return nil
}
