package spec

import "slices"

// Precache says where an image is kept ready, so that instances that are built from it there begin at once.
type Precache struct {
	Hosts []Address `json:"hosts"` // nil: all
	Pools []Address `json:"pools"` // nil: all
}

// Has reports whether the image is kept ready in a pool of a host. The address of a pool that no block describes is "".
func (p *Precache) Has(host, pool Address) bool {
	return p != nil && (p.Hosts == nil || slices.Contains(p.Hosts, host)) &&
		(p.Pools == nil || slices.Contains(p.Pools, pool))
}
