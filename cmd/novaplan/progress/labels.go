package progress

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// Labels says what operations are about and do, in the words of the plan that they come from.
type Labels struct {
	hosts   map[string]string  // names by address
	changes map[[2]string]bool // the plan's changes: address and action
}

func NewLabels(p *wire.Plan) Labels {
	w := Labels{hosts: make(map[string]string, len(p.Hosts)), changes: make(map[[2]string]bool, len(p.Changes))}
	for _, h := range p.Hosts {
		w.hosts[h.Address] = h.Name
	}
	for i := range p.Changes {
		w.changes[[2]string{p.Changes[i].Address, p.Changes[i].Action}] = true
	}
	return w
}

func (w Labels) host(address string) string {
	if n := w.hosts[address]; n != "" {
		return n
	}
	return address
}

// Subject is what an operation is about: an instance, a volume that none has, or a host.
func (w Labels) Subject(o *wire.Operation) string {
	switch {
	case o.Instance != "":
		return o.Instance
	case o.Volume != "":
		return o.Volume
	case o.To != "":
		return w.host(o.To)
	}
	return w.host(o.From)
}

// action says what an operation does: "create on kvm1", "live migrate kvm1 -> kvm2".
func (w Labels) action(o *wire.Operation) string {
	text := strings.TrimSpace(o.Kind + " " + o.Action)
	switch {
	case o.Action == "redefine" && w.changes[[2]string{o.Instance, "rename"}]:
		text = "rename"
	case o.Action == "start" && w.changes[[2]string{o.Instance, "resume"}]: // from its saved memory
		text = "resume"
	case o.Kind == "keeping", o.Kind == string(state.Rebuilt):
		text = o.Action
	case o.Kind == "evacuate", o.Kind == "rebuild", o.Kind == "undelete", o.Kind == "unshelve":
		text = o.Kind
	}
	switch {
	case o.Image != "":
		return text + " " + o.Image
	case o.Instance == "" && o.Volume == "":
		return text
	case o.From != "" && o.To != "":
		return text + " " + w.host(o.From) + " -> " + w.host(o.To)
	case o.To != "":
		return text + " on " + w.host(o.To)
	case o.From != "":
		return text + " on " + w.host(o.From)
	}
	return text
}

// Failures says what failed and why: one line for each cause, for a mistake in the spec fails everywhere alike.
func (w Labels) Failures(failed []wire.Operation) []string {
	type cause struct{ kind, action, err string }
	alike := make(map[cause][]*wire.Operation, len(failed))
	var causes []cause
	for i := range failed {
		o := &failed[i]
		c := cause{o.Kind, o.Action, o.Error}
		if alike[c] == nil {
			causes = append(causes, c)
		}
		alike[c] = append(alike[c], o)
	}
	lines := make([]string, len(causes))
	for i, c := range causes {
		first, others := alike[c][0], ""
		if n := len(alike[c]) - 1; n > 0 {
			others = fmt.Sprintf(" (and %d more like it)", n)
		}
		lines[i] = w.Subject(first) + ": " + w.action(first) + ": " + c.err + others
	}
	return lines
}
