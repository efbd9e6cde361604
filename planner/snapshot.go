package planner

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// snapshots makes the snapshots whose blocks are new, before anything else is done to their instances, and discards
// those whose blocks are gone. What is built from one waits for it.
func (c *computation) snapshots() {
	if len(c.options.Asks) > 0 {
		return
	}
	for i := range c.spec.Snapshots {
		s := &c.spec.Snapshots[i]
		if _, taken := c.st.Snapshots.Get(string(s.Address)); !taken && c.snapshotJob(s.Address) == nil &&
			!c.holds(s.Instance) {
			c.makeSnapshot(s)
		}
	}
	for _, s := range c.st.Snapshots.All() {
		if !c.keptSnapshot(s) {
			c.discard(s, state.Reason{Code: ReasonRemoved, Message: "it is no longer in the spec"})
		}
	}
	c.buildFromSnapshots()
}

// snapshotJob returns the job that makes a snapshot, nil when there is none.
func (c *computation) snapshotJob(a spec.Address) *job {
	for _, j := range c.jobs {
		if j.op.Snapshot != nil && j.op.Snapshot.Address == a {
			return j
		}
	}
	return nil
}

// makeSnapshot makes the snapshot of a block, if it can be made now.
func (c *computation) makeSnapshot(s *spec.Snapshot) {
	in, recorded := c.st.Instances.Get(string(s.Instance))
	created := slices.ContainsFunc(c.jobs, func(j *job) bool {
		return j.op.Action == state.Create && j.op.Instance == s.Instance
	})
	_, shelved := c.st.Shelved.Get(string(s.Instance))
	switch {
	case shelved && !created:
		c.fail(Message{Code: CodeTransition, Address: s.Address, Source: s.Source,
			Summary: fmt.Sprintf("%s can't be made: %s is shelved", s.Address, s.Instance),
			Detail:  []string{"It is made when the instance is back."}})
		return
	case recorded && !c.copyable(in), !recorded && !created && c.index.Instances[s.Instance] != nil:
		return // what keeps the instance from it was said
	case !recorded && !created:
		m := Message{Code: CodeNoInstance, Address: s.Address, Source: s.Source,
			Summary: fmt.Sprintf("%s can't be made: there is no %s", s.Address, s.Instance),
			Detail:  []string{"`novaplan status` lists what there is. Once a snapshot is made, its instance may go."}}
		if all := c.elements(s.Instance); len(all) > 0 {
			m.Summary = fmt.Sprintf("%s can't be made: it is of one instance, and %s has %d",
				s.Address, s.Instance, len(all))
			m.Detail = []string{"Say which: " + joinNames(all, 8) + "."}
		}
		c.fail(m)
		return
	case recorded && in.Rescued():
		c.fail(Message{Code: CodeTransition, Address: s.Address, Source: s.Source, Blocks: c.desired.Base != nil,
			Summary: fmt.Sprintf("%s can't be made: %s is rescued", s.Address, s.Instance),
			Detail:  []string{`Apply state = "running" for it first.`}})
		return
	}
	c.snapshot(s.Instance, in, &state.DiskSnapshot{Address: s.Address},
		state.Reason{Code: ReasonSnapshot, Message: "its block is new"})
}

// elements are the instances that a block with count or for_each makes; none of another.
func (c *computation) elements(block spec.Address) []string {
	var all []string
	for i := range c.spec.Instances {
		if a := c.spec.Instances[i].Address; a != block && a.Block() == block {
			all = append(all, string(a))
		}
	}
	return all
}

// copyable reports whether an instance is where its disk can be copied now.
func (c *computation) copyable(in *state.Instance) bool {
	h := c.hostAt[in.Host]
	return h != nil && h.reachable && in.Phase != state.Frozen &&
		slices.ContainsFunc(h.seen.Domains, func(d Domain) bool { return d.UUID == in.UUID })
}

// snapshot adds the job that makes one. in is nil for an instance that is only being created.
func (c *computation) snapshot(instance spec.Address, in *state.Instance, s *state.DiskSnapshot, reason state.Reason) {
	change := &Change{
		Address: s.Address, Name: s.Address.Short(), Action: ActSnapshot, Reason: reason,
		Details: []string{"of " + string(instance)},
	}
	j := &job{
		op:   state.Operation{Action: state.TakeSnapshot, Instance: instance, Reason: reason, Snapshot: s},
		from: -1, to: -1,
	}
	if in != nil {
		change.From, j.op.From, j.occupant = in.Host, in.Host, c.occupant(in)
		change.Details = append(change.Details,
			fmt.Sprintf("a full copy of its root disk, at most %s", binarySize(in.Size.DiskMiB<<20)))
	}
	for _, before := range c.work[instance] {
		if before.existing { // it may end up elsewhere
			j.after, j.op.From = append(j.after, before), ""
		}
	}
	c.add(j, change)
}

// discard gives up a snapshot.
func (c *computation) discard(s *state.DiskSnapshot, reason state.Reason) {
	c.plan.Discard = append(c.plan.Discard, s.Address)
	c.changes = append(c.changes, &Change{
		Address: s.Address, Name: s.Address.Short(), Action: ActDiscard, From: s.Host, Reason: reason,
		Details: []string{"its file is kept in the trash for 24h"},
	})
}

// buildFromSnapshots has what is built from a snapshot wait until it is there, and leaves out what would wait for
// nothing.
func (c *computation) buildFromSnapshots() {
	for _, j := range c.jobs {
		if j.existing || j.op.Action != state.Create || j.op.Kind.Returns() || j.op.Build.Image.Kind() != "snapshot" {
			continue
		}
		image := j.op.Build.Image
		if _, taken := c.st.Snapshots.Get(string(image)); taken {
			continue
		}
		before := c.snapshotJob(image)
		if before != nil && before.op.Instance != j.op.Instance {
			j.after = append(j.after, before)
			continue
		}
		j.dropped = true
		c.fail(Message{Code: CodeNoImage, Address: j.op.Instance, Source: c.index.Instances[j.op.Instance].Source,
			Summary: fmt.Sprintf("%s can't be built: there is no %s yet", j.op.Instance, image)})
	}
}

// toBeNamed lists the instances of which a command wants a snapshot of that name.
func (c *computation) toBeNamed(name string) []string {
	if c.sameName == nil {
		c.sameName = map[string][]string{}
		for _, in := range c.st.Instances.All() {
			if ask := c.askFor(in.Address); ask != nil && ask.Action == AskSnapshot {
				c.sameName[ask.Name] = append(c.sameName[ask.Name], string(in.Address))
			}
		}
	}
	return c.sameName[name]
}

// oneNameForSeveral refuses to call snapshots of several instances the same.
func (c *computation) oneNameForSeveral() {
	told := map[string]bool{"": true}
	for i := range c.options.Asks {
		ask := &c.options.Asks[i]
		if all := c.toBeNamed(ask.Name); ask.Action == AskSnapshot && !told[ask.Name] && len(all) > 1 {
			told[ask.Name] = true
			c.fail(Message{Code: CodeNameTaken, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("%s can be of one instance only, not of %d",
					spec.NewAddress("snapshot", ask.Name), len(all)),
				Detail: []string{
					"Say which: " + joinNames(all, 8) + ". Or leave out -name: then each gets one of its own.",
				}})
		}
	}
}

// askedSnapshot makes a snapshot that a command asks for.
func (c *computation) askedSnapshot(r *record, ask *Ask) {
	name := ask.Name
	if name != "" && len(c.toBeNamed(name)) > 1 {
		return // oneNameForSeveral says so
	}
	for n := 1; name == ""; n++ {
		free := spec.NewAddress("snapshot", r.want.Name+"-"+strconv.Itoa(n))
		if _, taken := c.st.Snapshots.Get(string(free)); !taken && c.index.Images[free] == nil &&
			c.snapshotJob(free) == nil {
			name = free.Label()
		}
	}
	address := spec.NewAddress("snapshot", name)
	if _, taken := c.st.Snapshots.Get(string(address)); taken || c.index.Images[address] != nil ||
		c.snapshotJob(address) != nil {
		c.fail(Message{
			Code: CodeNameTaken, Address: address, Blocks: true, Summary: fmt.Sprintf("there is a %s already", address),
			Detail: []string{"Give this one another -name; without any it gets one of its own."},
		})
		return
	}
	if r.domain == nil {
		c.impossibleNow(r, "be copied", "there")
		return
	}
	c.snapshot(r.address(), r.have, &state.DiskSnapshot{Address: address, Asked: true}, requested(ask))
}

// discardAsked gives up the snapshots that commands name.
func (c *computation) discardAsked() {
	for i := range c.options.Asks {
		ask := &c.options.Asks[i]
		if ask.Action != AskDiscard {
			continue
		}
		s, there := c.st.Snapshots.Get(string(ask.Instance))
		switch kept := c.index.Images[ask.Instance]; {
		case !there:
			c.fail(Message{
				Code: CodeNoInstance, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("there is no %s", ask.Instance),
				Detail:  []string{"`novaplan snapshot -list` shows what there is."},
			})
		case slices.ContainsFunc(c.spec.Snapshots, func(b spec.Snapshot) bool { return b.Address == ask.Instance }):
			c.fail(Message{Code: CodeInSpec, Address: ask.Instance, Source: kept.Source, Blocks: true,
				Summary: fmt.Sprintf("%s is kept by its block", ask.Instance),
				Detail:  []string{"Remove the block, then apply."}})
		default:
			c.discard(s, requested(ask))
		}
	}
}

// keptSnapshot reports whether somebody still wants a snapshot. A backup outlives its instance and the block that it
// was made for.
func (c *computation) keptSnapshot(s *state.DiskSnapshot) bool {
	return s.Asked || s.BackupOf != "" ||
		slices.ContainsFunc(c.spec.Snapshots, func(b spec.Snapshot) bool { return b.Address == s.Address })
}

// holdsSnapshots refuses to let go of a host that has the only copy of snapshots, or of images of shelved instances,
// which are wanted.
func (c *computation) holdsSnapshots(h *host) bool {
	var held []string
	for _, s := range c.st.Snapshots.All() {
		if s.Host == h.address() && c.onlyHere(s.Pool) && c.keptSnapshot(s) {
			held = append(held, string(s.Address))
		}
	}
	for _, s := range c.st.Shelved.All() {
		if s.Host == h.address() && c.onlyHere(s.Pool) && c.index.Instances[s.Instance.Address] != nil {
			held = append(held, string(s.Instance.Address))
		}
	}
	switch {
	case len(held) > 0 && c.options.Destroy:
		// which ends instances: snapshots that somebody asked for, and backups, outlive them
		c.warn(Message{Code: CodeHoldsSnapshots, Address: h.address(),
			Summary: fmt.Sprintf("%s stays claimed: it has %s, which %s instances",
				h.name(), joinNames(held, 8), outlive(len(held))),
			Detail: []string{"`novaplan snapshot -discard NAME` gives one up; destroy again after that."}})
	case len(held) > 0:
		c.fail(Message{Code: CodeHoldsSnapshots, Address: h.address(), Blocks: c.base().Index.Hosts[h.address()] != nil,
			Summary: fmt.Sprintf("%s left the spec and still holds images of %s", h.name(), joinNames(held, 8)),
			Detail: []string{
				"Put the host's block back. Then discard snapshots (remove their blocks, " +
					"or `novaplan snapshot -discard NAME`),",
				`and have shelved instances come back elsewhere (state = "running").`,
			}})
	}
	return len(held) > 0
}

func outlive(n int) string {
	if n == 1 {
		return "outlives"
	}
	return "outlive"
}

// discardedOn returns the snapshots and shelved instances that this plan discards of which only this host can delete
// the files.
func (c *computation) discardedOn(h *host) []spec.Address {
	var all []spec.Address
	for _, s := range c.st.Snapshots.All() {
		if s.Host == h.address() && c.onlyHere(s.Pool) && !c.keptSnapshot(s) {
			all = append(all, s.Address)
		}
	}
	for _, s := range c.st.Shelved.All() {
		if s.Host == h.address() && c.onlyHere(s.Pool) && c.index.Instances[s.Instance.Address] == nil {
			all = append(all, s.Instance.Address)
		}
	}
	return all
}
