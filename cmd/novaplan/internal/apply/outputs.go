package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// maxOutputLines keeps an output with a line for each guest from pushing the result of an apply off the screen.
const maxOutputLines = 50

// showOutputs prints the hosts and addresses of the changed instances, the spec's outputs, and how to log in.
func (a *applier) showOutputs(ctx context.Context) error {
	if plan := a.p.Plan; plan.Empty() && len(plan.Errors) > 0 && !a.opts.JSON {
		return nil // Nothing was done, and outputs would only hide the errors.
	}
	if a.opts.Rebalance != nil || a.opts.Roll != nil {
		return nil // The plan has said where guests go.
	}
	status, err := a.fetchStatus(ctx)
	if err != nil {
		return err
	}
	var values []lang.OutputValue
	// After a destroy, outputs have nothing to refer to.
	if !a.p.Request.Options.Destroy && !a.isAboutFewGuests() {
		values = a.evaluateOutputs(status)
	}
	if a.opts.JSON {
		e := wire.Event{
			Type: wire.EventOutputs, At: time.Now().UTC(), Status: status, Outputs: map[string]json.RawMessage{},
		}
		for _, v := range values {
			if !v.Sensitive {
				e.Outputs[v.Name] = v.JSON
			}
		}
		return json.NewEncoder(a.c.Out).Encode(e)
	}
	if shown := changedInstances(a.p.Plan, status.Instances); len(shown) > 0 && !a.opts.Concise {
		fmt.Fprintln(a.c.Out)
		if err := render.Addresses(a.c.Out, *render.Local(a.c.Tenant, &shown), a.c.Layout()); err != nil {
			return err
		}
	}
	if len(values) > 0 {
		fmt.Fprintln(a.c.Out, "\nOutputs:")
	}
	for _, v := range values {
		text := formatOutput(v)
		if n := strings.Count(text, "\n") + 1; n > maxOutputLines && a.opts.Format != "wide" {
			fmt.Fprintf(a.c.Out, "  %s = (%d lines: %s prints them)\n", v.Name, n, advise.Command("output %s", v.Name))
			continue
		}
		// Out would add flags to a command in the user's text, as if that were advice.
		fmt.Fprintln(escape.Raw(a.c.Out), escape.Text("  "+v.Name+" = "+text))
	}
	a.p.Logins.Write(a.c.Out, status.Instances, a.c.Tenant, a.otherFolder())
	return nil
}

// otherFolder returns the folder with the record if commands won't find that by themselves, and otherwise "".
func (a *applier) otherFolder() string {
	dir, _ := filepath.Abs(a.p.Location.Dir) // Without a working directory, the folder is named.
	if here, _ := filepath.Abs("."); a.p.Session.Remote || dir == here && here != "" {
		return ""
	}
	return a.p.Location.Dir
}

// isAboutFewGuests reports whether the command prints only what concerns the guests that it has named.
func (a *applier) isAboutFewGuests() bool {
	return !a.opts.JSON && (a.command == "start" || a.command == "stop" || a.p.Folder == nil && len(a.opts.Asks) > 0)
}

// fetchStatus returns the status of the guests that the outputs need. For a whole fleet it calls a local controller
// directly, because memory use peaks at the end of a large apply.
func (a *applier) fetchStatus(ctx context.Context) (*wire.Status, error) {
	if a.isAboutFewGuests() {
		guests := slices.DeleteFunc(slices.Sorted(maps.Keys(changedAddresses(a.p.Plan))), func(address string) bool {
			return spec.Address(address).Kind() != "instance"
		})
		if len(guests) == 0 {
			return &wire.Status{}, nil
		}
		found, err := a.p.Session.About(guests...).ListInstances(ctx, client.ListQuery{})
		if err != nil {
			return nil, err
		}
		return &wire.Status{Instances: found.Instances}, nil
	}
	if local := a.p.Session.Local; local != nil {
		return local.Handler.FleetStatus(ctx, cmp.Or(a.ended, time.Now()))
	}
	return a.p.Session.Status(ctx, wire.StatusRequest{})
}

// Decisions returns what outputs can read of the instances that are on a host.
func Decisions(status *wire.Status) map[spec.Address]lang.Decided {
	decided := make(map[spec.Address]lang.Decided, len(status.Instances))
	for i := range status.Instances {
		in := &status.Instances[i]
		if in.Host == "" {
			continue
		}
		d := lang.Decided{Host: spec.Address(in.Host), State: in.State, UUID: in.UUID}
		for _, n := range in.NICs {
			d.NICs = append(d.NICs, lang.DecidedNIC{
				Name: n.Name, Network: spec.Address(n.Network), FixedIP: n.IP, FixedIPv6: n.IPv6, MAC: n.MAC,
				VLAN: n.VLAN, ExtraIPs: n.ExtraIPs,
			})
		}
		decided[spec.Address(in.Address)] = d
	}
	return decided
}

// evaluateOutputs computes the outputs from the current status. A spec that comes from the record has none.
func (a *applier) evaluateOutputs(status *wire.Status) []lang.OutputValue {
	if a.p.Folder == nil {
		return nil
	}
	decided := Decisions(status)
	values, diags := a.p.Folder.Outputs(decided)
	switch {
	case diags.HasErrors() && slices.ContainsFunc(a.p.Spec.Instances, func(in spec.Instance) bool {
		return decided[in.Address].Host == ""
	}):
		a.c.Notef("\nOutputs that refer to missing instances are left out.") // Their errors would hide the cause.
	default:
		_ = a.c.PrintDiagnostics(a.p.Folder, diags) // Errors in outputs do not fail an apply that is done.
	}
	return values
}

// formatOutput formats an output value as text.
func formatOutput(v lang.OutputValue) string {
	if v.Sensitive {
		return "(sensitive)"
	}
	var value any
	if json.Unmarshal(v.JSON, &value) != nil {
		return string(v.JSON)
	}
	switch value.(type) {
	case map[string]any, []any:
		text, err := json.MarshalIndent(value, "  ", "  ")
		if err == nil {
			return string(text)
		}
	}
	return string(v.JSON)
}
