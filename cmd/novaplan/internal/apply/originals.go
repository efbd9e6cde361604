package apply

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/planner/plan"
)

// revives reports whether a plan brings back guests or volumes of a lost fleet.
func revives(p *wire.Plan) bool {
	return slices.ContainsFunc(p.Changes, func(ch wire.Change) bool {
		return ch.Reason.Code == plan.ReasonLostFleet
	})
}

// obtainWord says what becomes of a lost fleet's backups, and asks for the word that its guests are off, unless a flag
// has given it. It reports whether it has asked, which approves the plan too.
func (a *applier) obtainWord(ctx context.Context) (asked bool, err error) {
	if !revives(a.p.Plan) {
		return false, nil
	}
	a.c.Notef("\nThe backups that are restored stay the lost fleet's: this fleet never prunes or deletes their files. " +
		"It makes and prunes its own, beginning with a full one of each guest.")
	if a.opts.OriginalsOff {
		return false, nil
	}
	a.c.Notef("These guests get the UUIDs and addresses of the originals, which must be off and stay off.")
	word, err := a.c.Ask(ctx, "Type off if they are; anything else restores nothing: ", "-originals-off gives that word")
	if err == nil && word != "off" {
		a.c.Notef("Nothing was restored.")
		err = cli.ExitCode(cli.ExitFailure)
	}
	return true, err
}

// hintRestoreAgain says how to go on after the restore of a site has left something undone.
func (a *applier) hintRestoreAgain(r Outcome) {
	if a.opts.RestoreAll != nil && (r.Interrupted || len(r.Result.Failed)+len(r.Result.Left) > 0 || a.p.Plan.Blocked()) {
		a.c.Notef("Not all is back. Mend what the errors name, and run the same command again. It leaves alone what " +
			"is back, and takes the backup before one that has proved damaged.")
	}
}
