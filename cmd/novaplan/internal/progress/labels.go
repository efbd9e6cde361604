package progress

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/alike"
)

// Labels describes operations with the host names of their plan. The zero value uses addresses.
type Labels struct {
	hosts map[string]string // names by address
}

// NewLabels returns the labels for the operations of a plan.
func NewLabels(p *wire.Plan) Labels {
	w := Labels{hosts: make(map[string]string, len(p.Hosts))}
	for _, h := range p.Hosts {
		w.hosts[h.Address] = h.Name
	}
	return w
}

func (l Labels) host(address string) string {
	if n := l.hosts[address]; n != "" {
		return n
	}
	return address
}

// Subject names the object of an operation: an instance, an unattached volume or a host.
func (l Labels) Subject(o *wire.Operation) string {
	switch {
	case o.Instance != "":
		return o.Instance
	case o.Volume != "":
		return o.Volume
	case o.Snapshot != "":
		return o.Snapshot
	case o.Action == string(state.TendBackups):
		return o.Action
	case o.Action == string(state.Barrier):
		return "depends_on"
	case o.To != "":
		return l.host(o.To)
	}
	return l.host(o.From)
}

// action describes an operation, such as "create on kvm1" or "live migrate kvm1 -> kvm2".
func (l Labels) action(o *wire.Operation) string {
	text := render.OperationName(o)
	switch {
	case o.Image != "":
		return text + " " + o.Image
	case o.Instance == "" && o.Volume == "" && (o.Snapshot == "" || o.From == o.To):
		return text
	case o.From != "" && o.To != "" && o.Action != string(state.RestoreVolume):
		return text + " " + l.host(o.From) + " -> " + l.host(o.To)
	case o.To != "":
		return text + " on " + l.host(o.To)
	case o.From != "":
		return text + " on " + l.host(o.From)
	}
	return text
}

// Describe names an operation and its subject: "instance.web: create on kvm1".
func (l Labels) Describe(o *wire.Operation) string { return l.Subject(o) + ": " + l.action(o) }

// Failures returns one line for each distinct cause, since one mistake in a spec makes many operations fail alike.
func (l Labels) Failures(failed []wire.Operation) []string {
	var lines []string
	for _, group := range alike.Group(failed, func(o wire.Operation) alike.Key {
		same := alike.Without(o.Error, l.Subject(&o))
		return alike.Key{Same: same, Similar: o.Kind + " " + o.Action + " " + alike.Blur(same, nil)}
	}) {
		first, others := &group[0], ""
		if n := len(group) - 1; n > 0 {
			others = fmt.Sprintf(" (and %d more like it)", n)
		}
		lines = append(lines, l.Describe(first)+": "+first.Error+others)
	}
	return lines
}
