package state

import "slices"

// HasArchivedStop reports whether the recorded stop of an instance is known only from a restored record, so that
// somebody may have ended it since.
func (st State) HasArchivedStop(in *Instance) bool {
	r := st.Restoration
	return r != nil && in.RecordedStop != nil && !in.RecordedStop.At.After(r.AsOf) && r.carriedStop(in.UUID) == nil
}

// carriedStop returns the stop that a guest had in the record which the archive replaced, or nil. r may be nil.
func (r *Restoration) carriedStop(uuid string) *RecordedStop {
	if r == nil {
		return nil
	}
	if stop, ok := r.Stops[uuid]; ok {
		return &stop
	}
	return nil
}

// carryStops gives the guests of a restored record the stops that they had in the record which it replaces.
func (t *transition) carryStops(c *Outdate) {
	withCurrentStop := func(in Instance) (Instance, bool) {
		if stop, ok := c.Stops[in.UUID]; ok {
			in.RecordedStop = &stop
			return in, true
		}
		isLifted := in.RecordedStop != nil && slices.Contains(c.Lifted, in.UUID)
		in.RecordedStop = nil
		return in, isLifted
	}
	for _, old := range t.Instances.All() {
		if in, differs := withCurrentStop(*old); differs {
			t.replaceInstance(&in)
		}
	}
	for _, old := range t.Shelved.All() {
		if in, differs := withCurrentStop(old.Instance); differs {
			next := *old
			next.Instance = in
			t.setShelved(&next)
		}
	}
}
