package apply

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/internal/advise"
)

// Interrupter turns Ctrl-C into cancellations while a plan is being carried out.
type Interrupter struct {
	CLI     *cli.Context
	Session *connect.Session
	Request string // the ID of the apply request to cancel, as in wire.CancelRequest
	Leave   func() // stops following the operations
}

// Interrupt reacts to the count-th signal. With a controller in this process, the first stops starting operations, the
// second aborts the running ones, and the third leaves.
func (i Interrupter) Interrupt(ctx context.Context, count cli.Interrupts) {
	if i.Session.Local == nil {
		i.interruptRemote(ctx, count)
		return
	}
	switch count {
	case 1:
		i.cancel(ctx, wire.CancelRequest{Request: i.Request}) // Only then is the note true.
		i.CLI.Notef("Interrupted: running operations finish, and no others start. Ctrl-C again aborts them.")
	case 2:
		i.CLI.Notef("Aborting the running operations. Ctrl-C again leaves at once; `novaplan cancel` then undoes them.")
		i.cancel(ctx, wire.CancelRequest{Abort: true, Request: i.Request})
	default:
		i.Leave()
	}
}

func (i Interrupter) cancel(ctx context.Context, request wire.CancelRequest) {
	if err := i.Session.Cancel(ctx, request); err != nil {
		i.CLI.PrintError(err)
	}
}

// interruptRemote withdraws pending operations from a server or watcher. Running operations continue, because that
// controller is shared with other commands.
func (i Interrupter) interruptRemote(ctx context.Context, count cli.Interrupts) {
	if count > 1 {
		i.CLI.Notef("Leaving. Running operations continue; `novaplan events -f` shows them, and %s undoes them.",
			advise.Command("cancel %s", i.Request))
		i.Leave()
		return
	}
	i.CLI.Notef("Interrupted: running operations finish, the rest is withdrawn. Ctrl-C again leaves at once, and "+
		"%s undoes them.", advise.Command("cancel %s", i.Request))
	i.cancel(ctx, wire.CancelRequest{Request: i.Request})
}
