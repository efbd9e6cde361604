package planner

import (
	"fmt"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
)

// refuseDrain says, per instance, why a host can't be emptied.
func (c *computation) refuseDrain(h *host, guests int) {
	var found []*moving
	var left []*record
	var stuck []*Unplaced
	for _, r := range c.drains[h.ordinal] {
		moved, ok := c.leave(r, left)
		if ok {
			found = append(found, moved...)
			continue
		}
		u := c.cantLeave(r)
		left, stuck = append(left, r), append(stuck, u)
		c.plan.Unplaced = append(c.plan.Unplaced, *u)
	}
	defer c.takeBack(found)
	m := Message{Code: CodeDrainRefused, Address: h.address(), Source: h.spec.ModeAt,
		Summary: fmt.Sprintf("%s can't be emptied: %d of %s elsewhere, %d %s",
			h.name(), guests-len(stuck), fits(guests), len(stuck), dont(len(stuck)))}
	for _, u := range stuck {
		m.Detail = append(m.Detail, fmt.Sprintf("%s  %s", u.Address, u.Reason.Message))
		if u.Placement == nil {
			continue
		}
		if n := u.Placement.Nearest; n != nil && n.Host != h.address() {
			m.Detail = append(m.Detail, fmt.Sprintf("    nearest: %s, %s", n.Name, n.Message))
		}
	}
	if c.options.AllowPartial {
		m.Code = CodeDrainPartial
		m.Detail = append(m.Detail, fmt.Sprintf("What fits elsewhere moves; %s stays draining.", h.name()))
		c.warn(m)
		return
	}
	m.Detail = append(m.Detail,
		fmt.Sprintf("Nothing on %s will move. Make room, change what the guests ask for, or -allow-partial.", h.name()))
	c.fail(m)
}

// cantLeave says why r finds no other host.
func (c *computation) cantLeave(r *record) *Unplaced {
	if r.inUnit() {
		return c.unitStays(r, ignoreLocks)
	}
	_, u := c.tryMove(r)
	return u
}

func fits(n int) string {
	if n == 1 {
		return "1 guest fits"
	}
	return fmt.Sprintf("%d guests fit", n)
}

func dont(n int) string {
	if n == 1 {
		return "doesn't"
	}
	return "don't"
}

// CodeForeignGuests is the code of a draining host with guests that aren't ours.
const CodeForeignGuests = "foreign-guests"

// Strangers returns the names of the domains of a host that aren't this fleet's, as far as they show. Only those that
// run or may be started count: nothing moves them.
func Strangers(st state.State, seen *HostObservation) []string {
	if seen == nil || !seen.Reachable {
		return nil
	}
	var names []string
	for i := range seen.Domains {
		d := &seen.Domains[i]
		if d.Cluster == st.ClusterID && d.Cluster != "" {
			continue
		}
		name := strconv.QuoteToGraphic(d.Name)
		if name == `"`+d.Name+`"` { // else it is somebody else's text, and could say anything
			name = d.Name
		}
		names = append(names, name)
	}
	return names
}

// notEmptied names the guests of a draining host that stay there whatever happens.
func (c *computation) notEmptied(h *host) {
	names := Strangers(c.st, h.seen)
	if len(names) == 0 {
		return
	}
	c.warn(Message{Code: CodeForeignGuests, Address: h.address(), Source: h.spec.ModeAt,
		Summary: fmt.Sprintf("%s is draining, and keeps %s: %s",
			h.name(), counted(len(names), "guest that isn't novaplan's", "guests that aren't novaplan's"),
			joinNames(names, fewGuests)),
		Detail: []string{
			"Nothing moves them. Before the host is switched off, move or stop them yourself: virsh -c " + h.spec.URI +
				" list --all",
		}})
}
