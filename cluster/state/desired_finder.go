package state

import (
	"reflect"

	"github.com/novaplan/novaplan/spec"
)

// InstanceFinder looks up the instances of a spec for a walk over many. A walk mostly comes to neighbouring blocks, so
// it tries those first: in a large fleet, each lookup in the index waits for memory three times.
type InstanceFinder struct {
	blocks []spec.Instance
	index  map[spec.Address]*spec.Instance
	last   int
}

// NewInstanceFinder returns a finder for one goroutine.
func (d *Desired) NewInstanceFinder() *InstanceFinder {
	return &InstanceFinder{blocks: d.Spec.Instances, index: d.Index.Instances}
}

// Find returns what the index has for an address, and its position in the spec. If it has none, that is nil and -1.
func (f *InstanceFinder) Find(a spec.Address) (block *spec.Instance, position int) {
	if len(f.blocks) == len(f.index) { // No address is there twice.
		for i := f.last; i < min(f.last+2, len(f.blocks)); i++ {
			if f.blocks[i].Address == a {
				f.last = i
				return &f.blocks[i], i
			}
		}
	}
	if block = f.index[a]; block == nil {
		return nil, -1
	}
	// The index points into the spec's list, so the distance from its start gives the position.
	offset := reflect.ValueOf(block).Pointer() - reflect.ValueOf(&f.blocks[0]).Pointer()
	f.last = int(offset / reflect.TypeFor[spec.Instance]().Size())
	if f.last < 0 || f.last >= len(f.blocks) || &f.blocks[f.last] != block {
		panic("state: a spec was changed after NewDesired")
	}
	return block, f.last
}
