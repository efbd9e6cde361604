package planner

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// unsupported names every difference that can't be made to an instance that exists: the guest stays as it is and the
// plan says so each time.
func (c *computation) unsupported(r *record) {
	var diffs []AttributeChange
	diffs = append(diffs, c.poolChange(r)...)
	pool := len(diffs) > 0
	diffs = append(diffs, c.nicChange(r)...)
	if len(diffs) > 0 {
		var parts []string
		for _, d := range diffs {
			parts = append(parts, fmt.Sprintf("%s %s -> %s", d.Name, d.Old, d.New))
		}
		what := strings.Join(parts, ", ")
		if !c.refuseLocked(r, r.want.Locked, what) {
			m := Message{Code: CodeUnsupported, Address: r.address(), Source: r.source(),
				Summary: fmt.Sprintf("%s: %s: changing this is not supported yet", r.address(), what),
				Detail: []string{
					"The guest stays as it was built. Take the change back, list it in lifecycle.ignore_changes,",
					"or remove the instance and add it under another name.",
				}}
			if pool {
				m.Detail = append([]string{m.Detail[0], "or add an instance there and copy what is on this one."},
					c.toStay(r.have.Pool)...)
			}
			c.fail(m)
		}
	}
}

func (c *computation) poolChange(r *record) []AttributeChange {
	want := c.pool(r.want)
	if r.want.Ignores("pool") || want.Path == "" ||
		spec.CanonicalPath(want.Path) == spec.CanonicalPath(r.have.Pool.Dir()) ||
		c.keepsPool(r.want.Pool, r.have.Pool) {
		return nil
	}
	return []AttributeChange{{"pool", r.have.Pool.Dir(), want.Path}}
}

func (c *computation) nicChange(r *record) []AttributeChange {
	have, want := r.have.NICs, nicsFor(r.want, r.have.NICs)
	if r.want.Ignores("nic") {
		return nil
	}
	if len(have) != len(want) {
		return []AttributeChange{{"nics", fmt.Sprint(len(have)), fmt.Sprint(len(want))}}
	}
	var diffs []AttributeChange
	for i, n := range want {
		was := have[i].Network
		switch {
		case was != n.Network:
			diffs = append(diffs, AttributeChange{nicName(n, i) + " network", was.Short(), n.Network.Short()})
		case n.FixedIP != "" && spec.CanonicalIP(n.FixedIP) != spec.CanonicalIP(have[i].IP):
			diffs = append(diffs, AttributeChange{nicName(n, i) + " fixed_ip", have[i].IP, n.FixedIP})
		case n.MAC != "" && !strings.EqualFold(n.MAC, have[i].MAC):
			diffs = append(diffs, AttributeChange{nicName(n, i) + " mac", have[i].MAC, n.MAC})
		}
	}
	return diffs
}
