package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Mode gives the hosts that words name a mode. It edits the folder in dir, and applies the blocks of those hosts.
func Mode(
	ctx context.Context, c *cli.Context, dir string, opts *Options, command string, words []string, goal spec.Mode,
) error {
	elsewhere := errors.New(command + " edits the blocks of hosts, which this folder doesn't have; " +
		"run it in the folder of the fleet's hosts, or name that with -chdir")
	if !specdir.HasSpec(dir) || opts.Locate(c, dir, command).IsOtherStack(ctx) {
		return elsewhere
	}
	folder, err := opts.Source.Load(ctx, c, dir)
	if err != nil {
		return err
	}
	if folder.Spec.TenantName() != "" {
		return elsewhere
	}
	hosts, err := findHosts(folder.Spec, words)
	if err != nil {
		return err
	}
	targeted := *opts
	for _, a := range hosts {
		targeted.Target = append(targeted.Target, string(a))
	}
	targeted.Edits, err = opts.EditModes(ctx, c, folder, hosts, goal)
	if err != nil {
		return err
	}
	targeted.drains = goal == spec.ModeDrain
	for range maxAttempts {
		if err := editAndApply(ctx, c, dir, &targeted, command); err != nil || !targeted.foundBusy {
			return err
		}
		c.Notef("\nGuests that were busy couldn't be moved by that plan. This is what is left:\n")
		targeted.Edits, targeted.foundBusy = &specdir.Edits{}, false
	}
	return errors.New("guests stay busy, so the drain isn't finished; `novaplan status` shows them")
}

// hasBusyGuests reports whether a plan waits for work after which a guest may be on one of the hosts.
func hasBusyGuests(p *wire.Plan, hosts []string) bool {
	return slices.ContainsFunc(p.Changes, func(ch wire.Change) bool {
		return ch.Action == string(plan.ActContinue) && slices.Contains(hosts, cmp.Or(ch.To, ch.From))
	})
}

// findHosts returns the addresses of the hosts that words name. It refuses one that is declared to be off, because
// another mode would withdraw the word on which its guests run elsewhere.
func findHosts(s *spec.Spec, words []string) (found []spec.Address, _ error) {
	all := make([]wire.Host, len(s.Hosts))
	for i := range s.Hosts {
		h := &s.Hosts[i]
		all[i] = wire.Host{Address: string(h.Address), Name: h.Name, Mode: string(h.Mode)}
	}
	for _, word := range words {
		h, err := names.FindHost(all, word)
		if err != nil {
			return nil, err
		}
		if h.Mode == string(spec.ModeFenced) {
			return nil, fmt.Errorf(`%s has mode = "fenced", which declares that it is off; `+
				"once it is repaired, write mode = \"active\" in its block and run `novaplan apply`", h.Name)
		}
		found = append(found, spec.Address(h.Address))
	}
	return found, nil
}

// involveOthers plans a drain again whose guests don't fit. Targets keep all other guests where they are, so the first
// plan can neither make room nor tell whether that would help. The edits of other blocks still wait. The first plan
// stays if the second has any other work.
func (a *applier) involveOthers(ctx context.Context) error {
	p := a.p
	p.Request.Options.EditsOnly = true
	plan, err := p.ComputePlan(ctx)
	if err != nil {
		return err
	}
	if other := a.findOtherWork(plan); other != "" {
		p.Request.Options.EditsOnly = false
		a.c.Notef("No other guest is moved aside while work is outstanding, such as that on %s. "+
			"`novaplan apply` does that work.\n", other)
		return nil
	}
	specdir.RefuseMisnamed(plan, p.Folder.Beside())
	p.Plan = plan
	return p.ReviewCheckout(ctx)
}

// findOtherWork returns the first address on which a plan does anything but a drain, or "".
func (a *applier) findOtherWork(p *wire.Plan) string {
	forDrain := []string{plan.ReasonHostDrain, plan.ReasonMakeRoom, plan.ReasonHop}
	for i := range p.Changes {
		ch := &p.Changes[i]
		isWork := ch.Action != string(plan.ActContinue) && !ch.IsBlockEdit()
		if isWork && !slices.Contains(forDrain, ch.Reason.Code) && !slices.Contains(a.opts.Target, ch.Address) {
			return ch.Address
		}
	}
	return ""
}
