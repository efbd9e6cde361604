package state

import "github.com/novaplan/novaplan/spec"

// InstanceFinder looks up the instances of a spec together with their positions.
type InstanceFinder struct {
	blocks    []spec.Instance
	positions map[spec.Address]int
}

// NewInstanceFinder indexes the instances. A caller that needs no positions uses d.Index instead.
func (d *Desired) NewInstanceFinder() *InstanceFinder {
	f := &InstanceFinder{d.Spec.Instances, make(map[spec.Address]int, len(d.Spec.Instances))}
	for i := range f.blocks {
		f.positions[f.blocks[i].Address] = i
	}
	return f
}

// Find returns the instance with an address and its position in the spec, or nil and -1.
func (f *InstanceFinder) Find(a spec.Address) (block *spec.Instance, position int) {
	if i, ok := f.positions[a]; ok {
		return &f.blocks[i], i
	}
	return nil, -1
}
