package render

import "github.com/novaplan/novaplan/cluster/api/wire"

// inTrueOrder moves the rows of one guest or volume up as far as needed for them to be in the order in which they
// happen.
func inTrueOrder(groups []*group, ops []wire.Operation) []*group {
	groupOf, byID := map[string]*group{}, make(map[string]*wire.Operation, len(ops))
	for _, g := range groups {
		for _, c := range g.rows {
			for _, id := range c.Operations {
				if !isImageChange(c) { // An upload is a part of another row's operation.
					groupOf[id] = g
				}
			}
		}
	}
	for i := range ops {
		byID[ops[i].ID] = &ops[i]
	}
	earlier := map[*group][]*group{}
	for i := range ops {
		op := &ops[i]
		for _, id := range op.After {
			if before := byID[id]; before != nil && groupOf[id] != nil &&
				(op.Instance != "" && op.Instance == before.Instance || op.Volume != "" && op.Volume == before.Volume) {
				earlier[groupOf[op.ID]] = append(earlier[groupOf[op.ID]], groupOf[id])
			}
		}
	}
	sorted, isAdded := make([]*group, 0, len(groups)), map[*group]bool{}
	var add func(*group)
	add = func(g *group) {
		if !isAdded[g] {
			isAdded[g] = true
			for _, before := range earlier[g] {
				add(before)
			}
			sorted = append(sorted, g)
		}
	}
	for _, g := range groups {
		add(g)
	}
	return sorted
}
