package planner

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// leaves reports whether what was found behind our back is to be left as it is; code is the reason that a change
// would have.
func (c *computation) leaves(code string) bool { return slices.Contains(c.options.Leave, code) }

// holds reports whether nothing is to be decided about an instance or host now.
func (c *computation) holds(a spec.Address) bool {
	if len(c.options.Asks) > 0 && a.Kind() == "instance" && c.askFor(a) == nil {
		return true
	}
	return c.leftAlone(a)
}

func (c *computation) leftAlone(a spec.Address) bool {
	c.leaveAlone()
	return c.onHold[a]
}

// leaveAlone decides that nothing is to be decided about these.
func (c *computation) leaveAlone(all ...spec.Address) {
	if c.onHold == nil {
		c.onHold = make(map[spec.Address]bool, len(c.options.Hold))
		all = append(all, c.options.Hold...)
		// nor does anything reach them by way of their hosts, networks or groups
		if len(c.options.Exclude) > 0 && !c.options.Destroy && !c.options.EditsOnly {
			not := selected(c.options.Exclude)
			for _, in := range c.st.Instances.All() {
				if not.names([]spec.Address{in.Address}) {
					all = append(all, in.Address)
				}
			}
		}
	}
	for _, a := range all {
		c.onHold[a] = true
	}
}
