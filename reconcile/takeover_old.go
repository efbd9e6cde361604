package reconcile

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// giveUpOldCopy ends what is under way in a record that its hosts have left behind: it came to some end there since,
// and to go on with it would make guests twice. It is done before a takeover makes the hosts those of this record.
func (c *Controller) giveUpOldCopy(ctx context.Context, desired *spec.Spec, by string) error {
	seen, err := c.Observe(ctx, desired)
	if err != nil {
		return err
	}
	hosts, epoch := planner.Behind(c.rec.State(), seen)
	if len(hosts) == 0 {
		return nil
	}
	outdate := state.Outdate{By: by, Incomplete: true,
		Why: "this record was an old copy, and this was under way in it: " +
			"see what became of it with `novaplan takeover`"}
	for i := range desired.Hosts {
		outdate.Unread = append(outdate.Unread, desired.Hosts[i].Address)
	}
	if err := c.commit(ctx, state.Command{Outdate: &outdate}); err != nil {
		return fmt.Errorf("give up what is under way in an old copy: %w", err)
	}
	c.log.Warn("the record was an old copy", "hosts_ahead", len(hosts), "epoch", epoch)
	return nil
}
