package placement

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Demand is the hardware that an instance needs on a host that it comes to. A nil *Demand needs none.
type Demand struct {
	needs *hardware.Needs
	live  *hardware.Assignment
	other *hardware.Needs

	key   string // equal for two demands only if each host would meet either both or neither
	least counts // what it takes on any host
}

// counts are amounts of the hardware that can be summed up over a host, whatever its cells.
type counts [3]int64

// The positions in counts.
const (
	devices = iota
	dedicatedCPUs
	hugeMiB
)

var countNames = [...]string{devices: "PCI devices", dedicatedCPUs: "dedicated CPUs", hugeMiB: "of huge pages"}

// NewDemand returns the demand for needs. live is what the guest has now, if it arrives live. other is what it needs
// after a resize or a revert, for which it may use the same hardware. Each may be nil.
func NewDemand(needs *hardware.Needs, live *hardware.Assignment, other *hardware.Needs) *Demand {
	if needs == nil && other == nil {
		return nil
	}
	d := &Demand{needs: needs, live: live, other: other, key: fmt.Sprintf("%#v %#v", needs, other)}
	if live != nil {
		d.key += " live"
		for _, c := range live.Cells {
			d.key += fmt.Sprint(" ", c.HugePageKiB)
		}
	}
	a, b := countsOf(needs), countsOf(other)
	for k := range d.least {
		d.least[k] = max(a[k], b[k])
	}
	return d
}

func countsOf(n *hardware.Needs) (c counts) {
	if n == nil {
		return c
	}
	size := state.Size{}.WithNeeds(n)
	c[dedicatedCPUs], c[hugeMiB] = int64(size.PinnedVCPUs), size.HugeMiB
	for _, r := range n.PCI {
		c[devices] += int64(r.Count)
	}
	return c
}

// Grant is the hardware that meets a demand: for its needs, and for its other needs.
type Grant struct{ Own, Other *hardware.Assignment }

func (g Grant) held() *hardware.Assignment { return hardware.Union(g.Own, g.Other) }

// fit meets the demand beside what other guests have taken, or says why it can't.
func (d *Demand) fit(s *stock, taken []*hardware.Assignment) (g Grant, why string) {
	s.fits++
	if d.live != nil {
		g.Own, why = hardware.FitLive(s.offer, taken, d.live, s.ratios)
	} else {
		g.Own, why = hardware.Fit(s.offer, taken, d.needs, s.ratios)
	}
	if why == "" {
		g.Other, why = hardware.Fit(s.offer, taken, d.other, s.ratios)
	}
	return g, why
}
