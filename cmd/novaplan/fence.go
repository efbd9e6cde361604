package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

func newFence(c *cli.Context) *cobra.Command {
	x := &hostSwitch{c: c}
	cmd := &cobra.Command{
		Use:   "fence HOST",
		Short: "Cut a host's power, so that its guests may run elsewhere",
		Long: `Fence makes sure that a failed host is off, so that its guests can safely start on other hosts. It shows
whether the host answers and what will become of each guest, and asks. Then it switches the host off
through its fence blocks and reads the power state back, or finds that the host's lease has expired.

If the spec enables fencing, a server then evacuates the guests at once. Otherwise run novaplan apply to
evacuate them.

Use -by-hand if you have switched the host off yourself. Be sure of it: if the host has only lost its
network, its guests will run twice and can ruin their disks.

A guest with libvirt's autostart waits for its host, which would start it a second time. Use -no-autostart
if the host never boots again, or only once the links in its /etc/libvirt/qemu/autostart are gone. That
also works for a host that is fenced already.

Fence needs the role admin. It uses the spec that was applied last, and edits no file.`,
		Example: "  novaplan fence kvm2\n  novaplan fence kvm2 -by-hand    # you have pulled its plugs",
		Args:    cli.OneArg("the name of a host"),
		RunE:    x.run(x.fence),
	}
	x.addFlags(cmd, "confirm that you have switched the host off; refused if it shows a sign of life")
	cmd.Flags().BoolVar(&x.request.IfSilent, "if-silent", false, "fence the host only if it shows no sign of life")
	cmd.Flags().BoolVar(&x.request.NoAutostart, "no-autostart", false,
		"confirm that the host can't start its guests again, so that those with autostart may run elsewhere")
	return cmd
}

// hostSwitch is one run of fence or unfence.
type hostSwitch struct {
	c       *cli.Context
	source  planning.Source
	approve bool
	request wire.FenceRequest

	session *connect.Session
	status  *wire.Status
	host    *wire.Host
}

func (x *hostSwitch) addFlags(cmd *cobra.Command, byHand string) {
	addSimulationFlag(cmd.Flags(), &x.source.Simulate)
	cmd.Flags().BoolVar(&x.approve, "auto-approve", false, "go ahead without asking for confirmation")
	cmd.Flags().BoolVar(&x.request.ByHand, "by-hand", false, byHand)
}

// run returns a command that looks at the host of its argument, and then calls act.
func (x *hostSwitch) run(act func(context.Context) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) (err error) {
		ctx := cmd.Context()
		x.session, err = connect.OpenShared(ctx, x.source.Locate(x.c, ".", cmd.Name()), reconcile.Options{})
		if err != nil {
			return err
		}
		defer x.session.Close()
		if x.session.Tenant != "" {
			return fmt.Errorf("hosts don't belong to stack %s: this is for an admin of the fleet", x.session.Tenant)
		}
		x.session.WidenToFleet()
		done := x.session.ShowWait("look at the hosts")
		x.status, err = x.session.Status(ctx, wire.StatusRequest{})
		if done(); err != nil {
			return err
		}
		x.host, err = names.FindHost(x.status.Hosts, args[0])
		if err != nil {
			return err
		}
		x.request.Address, x.request.By = x.host.Address, cli.UserAtHost()
		return act(ctx)
	}
}

func (x *hostSwitch) stage() state.FenceStage { return state.FenceStage(x.host.FenceStage()) }

func (x *hostSwitch) fence(ctx context.Context) error {
	guests := slices.DeleteFunc(x.status.Instances, func(in wire.Instance) bool { return in.Host != x.host.Address })
	isFenced := x.stage() == state.HostFenced || x.host.Mode == string(spec.ModeFenced)
	isOnlyWord := x.request.NoAutostart && isFenced && !x.request.ByHand
	if !isOnlyWord {
		if err := x.confirmFence(ctx, guests); err != nil {
			return err
		}
	}
	if err := x.confirmNoAutostart(ctx); err != nil {
		return err
	}
	if err := x.send(ctx, x.session.Fence); err != nil {
		return err
	}
	fmt.Fprint(x.c.Out, render.Fencing(x.host))
	switch {
	case x.stage() != state.HostFenced && !isOnlyWord:
		return fmt.Errorf("%s is %s again", x.host.Name, x.stage())
	case len(guests) == 0:
	case x.status.AutoFencing:
		x.c.Notef("The server evacuates the guests that can come back. `novaplan status` shows how far it is.")
	case x.session.Peer.Command == "watch":
		x.c.Notef("Next, end `novaplan watch`. Then `novaplan apply` evacuates the guests that can come back.")
	default:
		x.c.Notef("Next, `novaplan apply` evacuates the guests that can come back.")
	}
	unfence := advise.Command("unfence %s", x.host.Name)
	if x.request.NoAutostart {
		x.c.Notef("Before libvirt starts on %s again, remove the links in its /etc/libvirt/qemu/autostart.", x.host.Name)
		unfence = advise.Command("unfence %s -by-hand", x.host.Name)
	}
	if x.stage() == state.HostFenced {
		x.c.Notef("Once the host is repaired: %s", unfence)
	}
	return nil
}

func (x *hostSwitch) confirmNoAutostart(ctx context.Context) error {
	if !x.request.NoAutostart || x.approve {
		return nil
	}
	return x.c.Confirm(ctx, "Have you made sure that %s can't start its guests again, even if its power returns? "+
		"Those with autostart may then come back elsewhere, and would run twice.", x.host.Name)
}

func (x *hostSwitch) confirmFence(ctx context.Context, guests []wire.Instance) error {
	h := x.host
	switch {
	case !h.IsSilent() && (x.request.ByHand || x.request.IfSilent):
		return fmt.Errorf("%s gives signs of life, so it isn't off", h.Name)
	case len(h.FenceDevices) == 0 && !x.request.ByHand:
		return fmt.Errorf("%s has no fence block in the applied spec: switch it off yourself, then use -by-hand", h.Name)
	}
	loss, err := x.session.Plan(ctx, wire.PlanRequest{Options: wire.Options{Lose: []string{h.Address}}})
	if ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil { // A host may have to go off whatever follows.
		x.c.Warnf("it is unknown which guests come back: %v", err)
		loss = &wire.Plan{}
	}
	fmt.Fprintln(x.c.Out, render.FenceOutlook(h, guests, loss, x.c.Layout()))
	isUnchecked := func(d wire.FenceDevice) bool { return d.State == "unchecked" }
	if h.IsSilent() && !x.request.ByHand && slices.ContainsFunc(h.FenceDevices, isUnchecked) {
		x.c.Warnf("no server has checked its fence devices. If one belongs to another machine, that one goes off, "+
			"and the guests of %s may run twice.", h.Name)
	}
	switch {
	case x.approve:
		return nil
	case x.request.ByHand:
		return x.c.Confirm(ctx, "Have you made sure that %s is off? If it is only cut off, its guests will run twice "+
			"and can ruin their disks.", h.Name)
	}
	x.request.IfSilent = h.IsSilent() // The answer is about the host as it was shown.
	return x.c.Confirm(ctx, "Fence %s? Every guest that runs there loses its power, without a shutdown.", h.Name)
}

// send makes the request. If this process operates the devices itself, only a second interrupt ends it.
func (x *hostSwitch) send(
	ctx context.Context, call func(context.Context, wire.FenceRequest) (*wire.Host, error),
) error {
	signals, stop := cli.NotifyInterrupts()
	defer stop()
	defer x.c.NewWaits().Begin("waiting for " + x.host.Name)()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var host *wire.Host
	ended := make(chan error, 1)
	go func() {
		var err error
		host, err = call(ctx, x.request)
		ended <- err
	}()
	for n := cli.Interrupts(0); ; {
		select {
		case err := <-ended:
			if err == nil {
				x.host = host
			}
			return err
		case s := <-signals:
			if n.Add(s); x.session.Local == nil {
				return fmt.Errorf("interrupted, but %s goes on: `novaplan status` shows the result",
					x.session.Executor())
			} else if n > 1 {
				return errors.New("interrupted, and the host may be on or off: run the command again")
			}
			x.c.Notef("The power may be switched already, so this goes on until that is known. Ctrl-C again ends it.")
		}
	}
}
