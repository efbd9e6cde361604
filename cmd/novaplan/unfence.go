package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/spec"
)

func newUnfence(c *cli.Context) *cobra.Command {
	x := &hostSwitch{c: c}
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "unfence HOST",
		Short: "Switch a fenced host on, and take it back",
		Long: `Unfence switches a fenced host on and returns it to the fleet. It waits until the host answers and the
old definitions of its evacuated guests are removed. Only then does the host take instances again.

Evacuated guests don't move back, and guests that weren't evacuated stay on the host. If you stop
waiting, a server finishes the work by itself. Without a server, run the command again.`,
		Example: "  novaplan unfence kvm2\n  novaplan unfence kvm2 -by-hand    # you have switched it on",
		Args:    cli.OneArg("the name of a host"),
		RunE:    x.run(func(ctx context.Context) error { return x.unfence(ctx, limit) }),
	}
	x.addFlags(cmd, "use no fence device, because you switch the host on yourself")
	cmd.Flags().DurationVar(&limit, "timeout", 20*time.Minute,
		"wait this long for the host to come up; 0 means don't wait")
	return cmd
}

func (x *hostSwitch) unfence(ctx context.Context, limit time.Duration) error {
	if limit < 0 {
		return fmt.Errorf("-timeout %s: want a time such as 30m", limit)
	}
	was := x.stage()
	if was != state.HostUp || x.hasSwitch() && !x.request.ByHand { // A host that is up may have one supply off.
		if err := x.confirmUnfence(ctx); err != nil {
			return err
		}
		if err := x.send(ctx, x.session.Unfence); err != nil {
			return err
		}
		if err := x.awaitUp(ctx, limit); err != nil {
			return err
		}
	}
	switch name := x.host.Name; {
	case x.host.Mode == string(spec.ModeFenced):
		return fmt.Errorf(`%s has mode = "fenced" in its block: take that out, then novaplan apply`, name)
	case was == state.HostUp:
		fmt.Fprintf(x.c.Out, "%s isn't fenced.\n", name)
	case x.stage() == state.HostUp:
		fmt.Fprintf(x.c.Out, "%s is up.\n", name)
		x.c.Notef("No guest moves back unasked: see `novaplan rebalance`. `novaplan plan` shows what is left to start.")
	}
	return nil
}

func (x *hostSwitch) hasSwitch() bool {
	return slices.ContainsFunc(x.host.FenceDevices, func(d wire.FenceDevice) bool { return d.Level > 0 })
}

func (x *hostSwitch) confirmUnfence(ctx context.Context) error {
	h := x.host
	fmt.Fprintln(x.c.Out, render.Fencing(h))
	if !x.hasSwitch() && !x.request.ByHand {
		x.c.Notef("%s has no fence block, so you have to switch it on yourself.", h.Name)
		x.request.ByHand = true
	}
	if h.Instances > 0 && x.stage() == state.HostFenced {
		x.c.Notef("It still has %s. What isn't evacuated by now waits for it.", render.Count(h.Instances, "instance"))
	}
	switch {
	case x.approve:
		return nil
	case x.request.ByHand:
		return x.c.Confirm(ctx, "Take %s back?", h.Name)
	}
	return x.c.Confirm(ctx, "Switch %s on, and take it back?", h.Name)
}

// awaitUp waits for a returning host, and prints each new reason for the wait.
func (x *hostSwitch) awaitUp(ctx context.Context, limit time.Duration) (err error) {
	name, said, end := x.host.Name, "", time.Now().Add(limit)
	x.request.ByHand = true
	for err == nil && x.stage() != state.HostUp {
		if now := fmt.Sprintf("%s is %s: %s", name, x.stage(), x.host.Fencing.Waits); now != said {
			said = now
			x.c.Notef("%s", render.Printable(strings.TrimSuffix(now, ": ")))
		}
		switch {
		case x.stage() == state.HostFencing || x.stage() == state.HostFenced:
			return fmt.Errorf("%s was switched off again meanwhile; `novaplan status` says by whom", name)
		case limit == 0:
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%s isn't up after %s; run the command again to wait longer", name, limit)
		}
		if err := loop.Sleep(ctx, min(time.Second, limit)); err != nil {
			return err
		}
		// A server checks the host by itself, and another request could undo somebody's new fencing.
		x.host, err = x.session.Host(ctx, x.request.Address)
		if err == nil && !x.session.Remote &&
			x.stage() == state.HostReturning {
			x.host, err = x.session.Unfence(ctx, x.request)
		}
	}
	return err
}
