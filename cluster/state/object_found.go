package state

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// A folder outlives the record, but objects go back in time with an archive. Clients' later changes must not be undone,
// nor their earlier requests be repeated.

// abandonAsks ends the changes that begin with a one-off command, such as a rebuild.
func (t *transition) abandonAsks(reason string) {
	tenants := map[string]bool{}
	for key, old := range t.Objects.All() {
		if o := *old; o.Change != nil && o.Change.Ask != "" {
			o.Change = nil
			t.failChange(&o, *old.Change, Fault{Code: FaultOperation, Message: reason})
			t.Objects, tenants[o.Address.Tenant()] = t.Objects.With(key, &o), true
		}
	}
	t.updateSpecsOf(tenants)
}

// adoptFound makes the objects of the instances and volumes that a takeover has found want them as they are.
func (t *transition) adoptFound(c *RecordFound) {
	tenants := map[string]bool{}
	adopt := func(a spec.Address, was spec.Power) {
		old, ok := t.Objects.Get(string(a))
		if !ok || old.Deleted || old.Block == (Block{}) {
			return
		}
		o := *old
		o.Block, o.Change, o.Version = t.blockAsItIs(o.Block, was), nil, t.Index
		if o.Dormant {
			o.Dormant, o.Fault = false, nil
		}
		t.Objects, tenants[a.Tenant()] = t.Objects.With(string(a), &o), true
	}
	for i := range c.Instances {
		in, was := &c.Instances[i], spec.Running
		if in.Rescued() {
			was = spec.Rescued
		} else if in.Stopped {
			was = spec.Stopped
		}
		adopt(in.Address, was)
		for _, d := range in.AttachedVolumes() {
			adopt(d.Volume.Address, "")
		}
	}
	for i := range c.Shelved {
		adopt(c.Shelved[i].Instance.Address, spec.Shelved)
	}
	for i := range c.Volumes {
		adopt(c.Volumes[i].Address, "")
	}
	t.updateSpecsOf(tenants)
}

// updateSpecsOf puts the objects of stacks that the API owns in force.
func (t *transition) updateSpecsOf(tenants map[string]bool) {
	whole := t.Whole()
	for _, tenant := range slices.Sorted(maps.Keys(tenants)) {
		whole = stack.Replace(whole, t.specOfObjects(tenant))
	}
	if len(tenants) > 0 {
		t.Desired = NewDesired(whole)
	}
}
