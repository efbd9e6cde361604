package port

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Handovers holds the addresses that a plan passes from one instance to another. The phases plan each half as if the
// other were certain. If one is missing in the end, the plan must be made again without the other.
type Handovers struct {
	given *input.Given
	draft *draft.Draft
	ports *Allocator
	all   []*handover

	jobs     map[spec.Address][]*draft.Job // by instance
	incoming map[*draft.Job][]*handover    // by the job that takes
	visited  map[*draft.Job]bool           // false while the job's predecessors are being visited
	detours  map[*draft.Job]*draft.Job     // by the rewire that they precede
}

// OrderHandovers makes each job that takes an address wait for the job that gives it up. It must run after all filters
// are complete.
func OrderHandovers(given *input.Given, out *draft.Draft) *Handovers {
	hs := &Handovers{given: given, draft: out}
	if !slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool {
		return j.Op.Action == state.Rewire || j.Op.Action == state.Terminate || j.Op.Action == state.Create
	}) {
		return hs
	}
	hs.ports, hs.all = NewAllocator(given, out), hs.withJobs(findHandovers(given, given.Spec))
	hs.incoming, hs.visited = map[*draft.Job][]*handover{}, map[*draft.Job]bool{}
	hs.detours = map[*draft.Job]*draft.Job{}
	for _, h := range hs.all {
		if h.gives != nil && isNewTaker(h.takes) {
			hs.incoming[h.takes] = append(hs.incoming[h.takes], h)
		}
	}
	for _, h := range hs.all {
		hs.visit(h.takes)
	}
	return hs
}

// withJobs fills in the jobs of handovers.
func (hs *Handovers) withJobs(all []*handover) []*handover {
	if len(all) > 0 && hs.jobs == nil {
		hs.jobs = map[spec.Address][]*draft.Job{}
		for _, j := range hs.draft.Jobs {
			hs.jobs[j.Op.Instance] = append(hs.jobs[j.Op.Instance], j)
		}
	}
	for _, h := range all {
		for _, j := range slices.Backward(hs.jobs[h.from]) {
			if op := &j.Op; op.Action == state.Terminate ||
				op.Action == state.Rewire && !carries(op.Build.NICs, h.source, h.what) {
				h.gives = j
			}
		}
		for _, j := range hs.jobs[h.to] {
			if op := &j.Op; (op.Brings() || op.Action == state.Rewire) && carries(op.Build.NICs, h.target, h.what) {
				h.takes = j
			}
		}
	}
	return all
}

// isNewTaker reports whether a job is this plan's, and assigns addresses. An adoption only records them.
func isNewTaker(j *draft.Job) bool { return j != nil && !j.Approved && j.Op.Action != state.Adopt }

// visit makes a job wait for those that give it addresses. Where they wait for it in turn, one takes a detour.
func (hs *Handovers) visit(j *draft.Job) {
	if _, seen := hs.visited[j]; seen {
		return
	}
	hs.visited[j] = false
	for _, h := range hs.incoming[j] {
		before := h.gives
		if finished, seen := hs.visited[before]; seen && !finished {
			before = hs.detourOf(before)
		} else {
			hs.visit(before)
		}
		if before != nil {
			j.WaitFor(before)
		}
	}
	hs.visited[j] = true
}

// detourOf splits a rewire in two, and returns the first. That one gives up all that the rewire does, but takes spare
// addresses in place of those that others still have. The result is nil if there are none.
func (hs *Handovers) detourOf(j *draft.Job) *draft.Job {
	if hs.detours[j] != nil {
		return hs.detours[j]
	}
	build := new(*j.Op.Build)
	build.NICs = slices.Clone(build.NICs)
	for _, h := range hs.incoming[j] {
		spare, err := hs.ports.substitute(build, h)
		if err != nil {
			h.obstacle = fmt.Sprintf("A swap needs a spare address on the way, and %s has none. Widen its "+
				"allocation_pool, or give %s an unused address and apply that first.", h.target, h.to)
			return nil
		}
		if spare != "" {
			j.Change.Details = append(j.Change.Details, fmt.Sprintf("it has %s until %s is free", spare, h.what))
		}
	}
	first := new(*j)
	first.Op.Build, first.After = build, nil
	j.WaitFor(first)
	hs.draft.Jobs = slices.Insert(hs.draft.Jobs, slices.Index(hs.draft.Jobs, j), first)
	hs.detours[j] = first
	return first
}

// substitute replaces the address of a handover in b by a spare one, which it returns. A NIC that had no address could
// send from any, so only extra addresses are left out instead.
func (al *Allocator) substitute(b *state.Instance, h *handover) (spare string, err error) {
	at := slices.IndexFunc(b.NICs, func(n state.NIC) bool { return carries([]state.NIC{n}, h.target, h.what) })
	nic, network := &b.NICs[at], al.given.Index.Networks[h.target]
	use := Use{Holder: b.Address, Network: network, VLAN: nic.VLAN}
	switch h.what {
	case strings.ToLower(nic.MAC):
		var own []string
		for _, n := range slices.Concat(b.NICs, findRecorded(al.given, &spec.Instance{Address: b.Address}).NICs) {
			own = append(own, n.MAC)
		}
		nic.MAC = al.deriveMAC(b.Address, nic.Name, own)
		return nic.MAC, nil
	case canonical(nic.IP):
		nic.IP, err = al.assignSpare(al.subnetOf(network), use)
		return nic.IP, err
	case canonical(nic.IPv6):
		nic.IPv6, err = al.assignSpare(al.subnetOf(network).six, use)
		return nic.IPv6, err
	}
	isAwaited := func(ip string) bool { return ip == h.what }
	nic.Extra = strings.Join(slices.DeleteFunc(strings.Fields(nic.Extra), isAwaited), " ")
	return "", nil
}

// Withhold returns the instances whose jobs do half a handover, and those that depend on them in turn, each with its
// error. It warns of the addresses that are given up all the same. The jobs must be in order.
func (hs *Handovers) Withhold() map[spec.Address]plan.Message {
	withheld, of := map[spec.Address]plan.Message{}, map[spec.Address][]*handover{}
	for _, h := range hs.all {
		of[h.from], of[h.to] = append(of[h.from], h), append(of[h.to], h)
	}
	var undo func(h *handover, cause string)
	undo = func(h *handover, cause string) {
		for _, j := range []*draft.Job{h.gives, h.takes} {
			if !hs.mayWithhold(h, j) || withheld[j.Op.Instance].Code != "" {
				continue
			}
			withheld[j.Op.Instance] = hs.describeWithheld(h, j, cause)
			for _, other := range of[j.Op.Instance] {
				if other.gives == j || other.takes == j {
					undo(other, cause)
				}
			}
		}
	}
	for _, h := range hs.all {
		if cause := hs.findCause(h); cause != "" {
			undo(h, cause)
			hs.warnOrphaned(h, cause)
		}
	}
	if files := hs.given.Desired.Unselected; files != nil && hs.ports != nil {
		hs.warnUnselected(files)
	}
	return withheld
}

func isPlanned(j *draft.Job) bool { return j != nil && !j.Dropped }

// mayWithhold reports whether the plan can do without a job of a handover. Whoever asks to destroy one guest, by a
// command or through the API, doesn't ask for a handover.
func (hs *Handovers) mayWithhold(h *handover, j *draft.Job) bool {
	if !isPlanned(j) || j.Approved {
		return false
	}
	if j == h.takes {
		return isNewTaker(j)
	}
	_, isObject := hs.given.State.Objects.Get(string(h.from))
	return !hs.given.Options.Destroy && !isObject
}

// findCause says why a handover is incomplete and what helps, or returns "".
func (hs *Handovers) findCause(h *handover) string {
	gives, takes := isPlanned(h.gives), isPlanned(h.takes)
	isBusy := func(j *draft.Job) bool {
		return j.Approved || !j.Dropped && (j.Op.Action == state.Create || j.Op.Action == state.RecreateDomain)
	}
	switch {
	case gives == takes:
		return h.obstacle
	case gives && slices.ContainsFunc(hs.jobs[h.to], isBusy):
		return fmt.Sprintf("%s has other work to finish first. Apply again after that.", h.to)
	case gives:
		return fmt.Sprintf("%s is refused or left out, so nobody would have %s. Mend that and apply again, or take "+
			"the address out of its block.", h.to, h.what)
	case slices.ContainsFunc(hs.jobs[h.from], isBusy):
		return fmt.Sprintf("%s has other work to finish first. Apply again after that.", h.from)
	case slices.ContainsFunc(hs.jobs[h.from], func(j *draft.Job) bool { return j.Op.Action == state.Rewire }):
		return fmt.Sprintf("%s keeps %s until its nic block names another address.", h.from, h.what)
	}
	return fmt.Sprintf("%s is refused or left out, so it keeps %s. Mend that and apply again.", h.from, h.what)
}

func (hs *Handovers) describeWithheld(h *handover, j *draft.Job, cause string) plan.Message {
	m, outcome := plan.Message{Code: plan.CodeAddressTaken, Address: j.Op.Instance}, "keeps its NICs"
	switch j.Op.Action {
	case state.Create:
		outcome = "is not created"
	case state.Terminate:
		outcome = "is not terminated"
	}
	if in := hs.given.Index.Instances[m.Address]; in != nil {
		m.Source = in.Source
	}
	m.Summary = fmt.Sprintf("%s %s: %s can't pass from %s to %s in this plan", m.Address, outcome, h.what, h.from, h.to)
	m.Detail = []string{cause}
	return m
}

// warnOrphaned warns if an address is given up although its next holder doesn't get it.
func (hs *Handovers) warnOrphaned(h *handover, advice string) {
	if isPlanned(h.gives) && !isPlanned(h.takes) {
		hs.draft.Warn(plan.Message{Code: plan.CodeAddressTaken, Address: h.from, Detail: []string{advice},
			Summary: fmt.Sprintf("nobody will have %s: %s gives it up, and %s doesn't get it in this plan",
				h.what, h.from, h.to)})
	}
}

// warnUnselected is warnOrphaned for the blocks of the files that targets or exclusions leave out.
func (hs *Handovers) warnUnselected(files *spec.Spec) {
	selected := map[passage]bool{}
	for _, h := range hs.all {
		selected[h.passage] = true
	}
	for _, h := range hs.withJobs(findHandovers(hs.given, files)) {
		if !selected[h.passage] {
			hs.warnOrphaned(h, fmt.Sprintf("Apply the edits of %s and %s together.", h.from, h.to))
		}
	}
}
