package spec

import "slices"

// Precache lists the hosts and pools to which an image is copied in advance, so that builds there needn't wait for it.
type Precache struct {
	Hosts []Address `json:"hosts"` // nil: all
	Pools []Address `json:"pools"` // nil: all
}

// Has reports whether the image is precached in the given pool of a host. A pool without a block has the address "".
func (p *Precache) Has(host, pool Address) bool {
	return p != nil && (p.Hosts == nil || slices.Contains(p.Hosts, host)) &&
		(p.Pools == nil || slices.Contains(p.Pools, pool))
}
