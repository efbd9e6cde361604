package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// replacedRoots returns the root disks that the trash has of an instance and that it can go on from, newest first.
func (c *computation) replacedRoots(uuid string) []*state.Trash {
	if c.exchanged == nil {
		c.exchanged = map[string][]*state.Trash{}
		for _, t := range c.st.Trash.All() {
			if t.Replaced() && !t.Over(c.now) {
				c.exchanged[t.UUID] = append(c.exchanged[t.UUID], t)
			}
		}
		for _, roots := range c.exchanged {
			slices.SortFunc(roots, newestFirst)
		}
	}
	return c.exchanged[uuid]
}

func newestFirst(a, b *state.Trash) int {
	if newer(a, b) {
		return -1
	}
	return 1
}

// backToRoot has an instance go on from the root disk that a rebuild took from it. What it has now takes its place in
// the trash, so that asking once more undoes it.
func (c *computation) backToRoot(r *record, ask *Ask) {
	trash := c.askedRoot(r, ask.Name)
	if trash == nil || c.refuseLocked(r, r.want.Locked, "to take its rebuild back") ||
		c.unconfirmed(r, "go back to another root disk") {
		return
	}
	if r.domain == nil ||
		r.domain.Power != PowerRunning && r.domain.Power != PowerOff && r.domain.Power != PowerCrashed {
		c.impossibleNow(r, "go back to the root disk from before", "running or stopped")
		return
	}
	j := c.act(r, state.Revert, ActTakeBack, requested(ask))
	j.change.Interrupts = r.domain.Power == PowerRunning
	if was := trash.Was.Image; was != r.have.Image {
		j.change.Attributes = []AttributeChange{{"image", r.have.Image.Short(), was.Short()}}
	}
	j.change.Details = []string{fmt.Sprintf("its root disk is again as on %s; what that holds now goes to the trash for %s",
		moment(trash.At), shortDuration(r.have.TrashRetention))}
	j.op.Kind, j.op.Trash = state.Rebuilt, trash.ID
	j.change.Kind = j.op.Kind
}

// askedRoot finds the root disk that somebody wants back: the newest, or the one of that name. It says so when there is
// none that can come back.
func (c *computation) askedRoot(r *record, name string) *state.Trash {
	m := Message{Code: CodeNotInTrash, Address: r.address(), Source: r.source(), Blocks: true,
		Summary: fmt.Sprintf("%s has nothing to revert: no resize of it waits for a word, "+
			"and the trash has no root disk that a rebuild took from it", r.address()),
		Detail: []string{"`novaplan trash` lists what there is, and until when."}}
	roots := c.replacedRoots(r.have.UUID)
	if len(roots) > 0 && name != "" {
		m.Summary = fmt.Sprintf("%s can't go back to %s: the trash has no root disk of it that is called so",
			r.address(), name)
		roots = slices.DeleteFunc(slices.Clone(roots), func(t *state.Trash) bool {
			return name != t.Name() && name != t.ID
		})
	}
	switch {
	case len(roots) == 0:
	case c.doubted(roots[0], r.source()):
		return nil
	case state.PoolKey(roots[0].Host, roots[0].Pool) == state.PoolKey(r.have.Host, r.have.Pool):
		return roots[0]
	default:
		there := c.hostName(roots[0].Host)
		m.Summary = fmt.Sprintf("%s can't be reverted: its root disk from before is on %s, and it is on %s by now",
			r.address(), there, r.host.name())
		m.Detail = []string{
			fmt.Sprintf("It is kept until %s. `novaplan migrate -to %s '%s'` first.",
				moment(roots[0].Expires), there, r.address()),
		}
	}
	c.fail(m)
	return nil
}

// wasTakenBack reports whether the image that is wanted is one from which an instance was built, and that was taken
// back. It isn't built from that again before somebody says so.
func (c *computation) wasTakenBack(r *record) bool {
	if r.have.TakenBack == nil || len(c.imageChange(r)) == 0 {
		return false
	}
	then := *r
	if then.have = r.have.From(*r.have.TakenBack); len(c.imageChange(&then)) > 0 {
		return false
	}
	kept, undone := r.have.Image.Short(), r.have.TakenBack.Image.Short()
	advice := fmt.Sprintf("Write image = %s into its block", r.have.Image)
	if r.have.Image == r.want.Image { // it is the image's block that was edited
		kept, undone = r.have.Wording(), then.have.Wording()
		advice = fmt.Sprintf("Put the source and checksum of %s back as they were", r.have.Image)
	}
	c.warn(Message{Code: CodeReverted, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s keeps its root disk from %s: its rebuild from %s was taken back",
			r.address(), kept, undone),
		Detail: []string{fmt.Sprintf("%s, or say `novaplan rebuild '%s'` to have it built from %s again.",
			advice, r.address(), r.want.Image.Short())}})
	return true
}

// rebuildAsked rebuilds an instance because somebody says so. Who does sees before what the guest will be told, and
// what else of its block comes into force with it.
func (c *computation) rebuildAsked(r *record, ask *Ask) {
	diffs := c.imageChange(r)
	if was := c.replaced(r); was != nil {
		data := opaqueChanges(c.firstBoot(was, r.want))
		if ask.Instance == r.address() { // The plan is about this instance alone, so there is room for the values.
			showValues(data, was, r.want)
		}
		diffs = append(append(diffs, data...), c.propertyChanges(r.want)...)
	}
	j := c.rebuild(r, requested(ask), diffs)
	if j == nil {
		return
	}
	j.change.Details = append(j.change.Details, "its guest is told anew "+c.told(r.want))
	c.settings(r)
}

// opaqueChanges lists the named attributes as changed, without their values.
func opaqueChanges(names []string) []AttributeChange {
	var diffs []AttributeChange
	for _, name := range names {
		diffs = append(diffs, AttributeChange{Name: name, Old: "as it was", New: "changed"})
	}
	return diffs
}

// showValues fills in the old and new name and metadata. User data stays hidden, because it may be secret.
func showValues(diffs []AttributeChange, was, want *spec.Instance) {
	for i := range diffs {
		switch d := &diffs[i]; d.Name {
		case "name":
			d.Old, d.New = was.Name, want.Name
		case "metadata":
			d.Old, d.New = pairs(was.Metadata), pairs(want.Metadata)
		}
	}
}

// propertyChanges lists the edited properties of an instance's image. A rebuild defines the domain with them.
func (c *computation) propertyChanges(want *spec.Instance) []AttributeChange {
	old, now := c.base().Index.Images[c.calledBefore(want.Image)], c.index.Images[want.Image]
	if old == nil || now == nil {
		return nil
	}
	var diffs []AttributeChange
	for _, key := range changedKeys(old.Properties, now.Properties) {
		diffs = append(diffs, AttributeChange{
			Name: key, Old: cmp.Or(old.Properties[key], "none"), New: cmp.Or(now.Properties[key], "none"),
		})
	}
	return diffs
}

// pairs writes metadata in one line.
func pairs(metadata map[string]string) string {
	list := slices.Sorted(maps.Keys(metadata))
	for i, key := range list {
		list[i] = key + "=" + metadata[key]
	}
	return "{" + joinNames(list, 8) + "}"
}

// told says what the config drive of a new root disk tells a guest, but for what differs with each.
func (c *computation) told(in *spec.Instance) string {
	text := "its name, no user data"
	if !in.UserData.IsZero() {
		text = "its name, user data"
	}
	if in.Keypair != "" {
		text += ", the key of " + in.Keypair.Short()
	}
	if len(in.Metadata) > 0 {
		text += ", metadata " + joinNames(slices.Sorted(maps.Keys(in.Metadata)), 8)
	}
	return text
}
