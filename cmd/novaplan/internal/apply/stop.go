package apply

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/reconcile"
)

// powerSetting has the facts that decide between an edit of the files and a recorded stop.
type powerSetting struct {
	followsBranch bool // an edit here would be taken back by the branch
	reason        string
}

// findPowerSetting asks the stack's controller. The command itself reports it if that fails.
func findPowerSetting(ctx context.Context, c *cli.Context, dir string, opts *Options, command string) powerSetting {
	s, err := connect.OpenShared(ctx, opts.Locate(c, dir, command), reconcile.Options{Parallelism: opts.Parallelism})
	if err != nil {
		return powerSetting{}
	}
	defer s.Close()
	kept, err := s.Revisions(ctx)
	if err != nil {
		return powerSetting{}
	}
	stack := cmp.Or(s.Tenant, s.Peer.HostStack) // It is empty if the fleet has only one.
	return powerSetting{followsBranch: slices.ContainsFunc(kept.Revisions, func(r wire.Revision) bool {
		return r.InForce && (stack == "" || r.Stack == stack) && isOfBranch(r)
	})}
}

// isOfBranch reports whether a revision was taken from a branch, or was applied over one that is still followed.
func isOfBranch(head wire.Revision) bool {
	return head.Provenance.OrNone().Branch != "" || head.Latest.OrNone().Branch != "" ||
		head.Tip != nil && head.Tip.Source == head.Follows
}

// actWithoutEdit starts or stops guests by the applied spec. A stop is recorded.
func actWithoutEdit(
	ctx context.Context, c *cli.Context, dir string, opts *Options, command string, setting powerSetting,
) error {
	for i := 0; command == "stop" && i < len(opts.Asks); i++ {
		opts.Asks[i].Record, opts.Asks[i].Reason = true, setting.reason
	}
	return Recorded(ctx, c, dir, wire.From{}, opts, command)
}

func isRecorded(ask wire.Ask) bool { return ask.Record }

// takeReason removes the reason from the asks, because only a recorded stop may have one, and returns it. It becomes
// the message of the revision that an edit would make. Without a reason, a message that fits serves as one.
func (o *Options) takeReason() (reason string) {
	for i := range o.Asks {
		reason, o.Asks[i].Reason = o.Asks[i].Reason, ""
	}
	o.Message = cmp.Or(o.Message, reason)
	if state.CheckStopReason(o.Message) != nil {
		return reason
	}
	return cmp.Or(reason, o.Message)
}
