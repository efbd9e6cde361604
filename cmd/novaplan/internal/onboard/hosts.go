package onboard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

func look(
	ctx context.Context, c *cli.Context, targets []hypervisor.Target, declared ...spec.Pool,
) (*discover.Fleet, error) {
	b, err := backend.OpenReadOnly(backend.Config{Mode: state.Real}.ForCommand(c))
	if err != nil {
		return nil, err
	}
	defer b.Close()
	c.Notef("Looking at %s...", render.Count(len(targets), "host"))
	return discover.Look(ctx, b.Driver, targets, declared...)
}

// askForCapabilities returns what the hosts that answer soon report, by their names. With a server, this machine
// may reach none.
func askForCapabilities(ctx context.Context, c *cli.Context, s *spec.Spec) map[string]map[string]string {
	if s.Simulated() {
		return nil
	}
	b, err := backend.OpenReadOnly(backend.Config{Mode: state.Real}.ForCommand(c))
	if err != nil {
		return nil
	}
	defer b.Close()
	const patience = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return discover.Capabilities(ctx, b.Driver, targetsOf(s))
}

func describeSilence(h *discover.Host) string {
	if !errors.Is(h.Err, hypervisor.ErrUnreachable) {
		return h.Err.Error()
	}
	trouble, advice := "doesn't answer", "try virsh -c "+advise.Quote(h.Target.URI)+" version"
	if stage := hypervisor.TimedOut(h.Err); stage != "" {
		advice += fmt.Sprintf(", or allow more time with -host-timeouts %s=DURATION", stage)
		if hypervisor.SpeakerOf(h.Err) == hypervisor.SpeakerLibvirt {
			trouble = "is on, but too slow"
		}
	}
	return fmt.Sprintf("%s %s: %s; %s", h.Target.Name, trouble, hypervisor.UnreachableReason(h.Err), advice)
}

// checkHosts runs doctor on the folder, and prints what is wrong.
func checkHosts(ctx context.Context, c *cli.Context, dir string) error {
	c.Notef("\nChecking the hosts...")
	p, err := planning.OpenWithRequest(ctx, c, dir, &planning.Source{}, "doctor")
	if err != nil {
		return err
	}
	defer p.Session.Close()
	r, err := p.Session.Doctor(ctx, wire.DoctorRequest{Spec: p.Request.Spec})
	if err != nil {
		return err
	}
	names := map[string]string{}
	for _, h := range p.Spec.Hosts {
		names[string(h.Address)] = h.Name
	}
	return render.DoctorProblems(c.Out, r, names, c.Layout())
}
