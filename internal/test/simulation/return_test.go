package simulation

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// followReturnAdvice does what novaplan advises for the blocks that are back, and that an apply has left in the trash.
func (s *simulation) followReturnAdvice() {
	for _, part := range s.workload.parts() {
		if waiting := findUnreturned(s.newestRecord(), part); len(waiting) > 0 {
			s.helpToReturn(part, waiting)
		}
	}
}

// findUnreturned returns the trash entries of the instances and volumes of a spec that exist nowhere else.
func findUnreturned(st state.State, part *spec.Spec) (waiting []*state.Trash) {
	index := spec.NewIndex(part)
	for _, trash := range st.Trash.All() {
		a := trash.Instance
		_, isInstance := st.Instances.Get(string(a))
		_, isVolume := st.Volumes.Get(string(a))
		isWanted := index.Instances[a] != nil || index.Volumes[a] != nil
		if trash.ID == trash.UUID && !isInstance && !isVolume && isWanted {
			waiting = append(waiting, trash)
		}
	}
	return waiting
}

// helpToReturn follows the advice of the plan, and asks for an empty guest or volume if the operator has given it up
// and its files are gone.
func (s *simulation) helpToReturn(part *spec.Spec, waiting []*state.Trash) {
	_, c := s.pickController()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	opts := plan.Options{AllowPartial: true}
	p, _, err := c.Plan(ctx, part, opts)
	if err != nil {
		return
	}
	var undeletes []string
	for _, trash := range waiting {
		a := trash.Instance
		if (slices.Contains(s.givenUp, a) || trash.Host.Short() == s.wiped) && s.lacksDisks(trash.Host, trash.Disks) {
			s.log("the operator asks for an empty %s, whose files are gone", a)
			opts.Fresh = append(opts.Fresh, a)
			continue
		}
		code, why := chooseReturnRemedy(p, a, waiting)
		if code != "" {
			s.noteRemedy(remedy{trash.UUID, string(a), why, code})
		}
		switch code {
		case "undelete":
			undeletes = append(undeletes, s.askWith(part, plan.Ask{Action: plan.AskUndelete, Instance: a})...)
		case "-make-room":
			opts.MakeRoom = true
		case "-fresh":
			opts.Fresh = append(opts.Fresh, a)
		}
	}
	if len(undeletes) > 0 {
		s.awaitOperations(undeletes)
	}
	if opts.MakeRoom || len(opts.Fresh)+len(undeletes) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // The undeletes may have taken long.
		defer cancel()
		ids, _ := s.applyParts(ctx, []*spec.Spec{part}, opts)
		s.awaitOperations(ids)
	}
}

// roomFilters are the filters that reject a host for its capacity, or for the groups of its guests.
var roomFilters = []string{
	"ram", "disk", "core", "num_instances", "pci_passthrough", "numa_topology",
	"server_group_affinity", "server_group_anti_affinity",
}

// chooseReturnRemedy returns what the operator does for a guest that can't return, and why. It returns nothing for a
// refusal that must stay a finding.
func chooseReturnRemedy(p *plan.Plan, a spec.Address, waiting []*state.Trash) (code, why string) {
	unplaced := findUnplaced(p, a)
	i := slices.IndexFunc(p.Errors, func(m plan.Message) bool {
		return m.Code == plan.CodeReturned && m.Address == a
	})
	if i < 0 || unplaced == nil || len(unplaced.Placement.Rejections) == 0 {
		return "", ""
	}
	rejections, advised := unplaced.Placement.Rejections, p.Errors[i].Remedy.Kind
	// The last filter has rejected the hosts that came closest. The earlier ones include the binding to a host.
	switch filter := rejections[len(rejections)-1].Filter; {
	case filter == "volume" && advised == plan.RemedyUndelete:
		return "undelete", "its local volume is on another host"
	case filter == "volume" && advised == plan.RemedyFresh:
		return "-fresh", "it boots from a volume, and has one on another host"
	case slices.ContainsFunc(waiting, func(other *state.Trash) bool {
		return hasMessage(p.Warnings, plan.CodeMakeRoom, other.Instance) // One warning stands for all.
	}):
		return "-make-room", "its host has no room for its return"
	case slices.Contains(roomFilters, filter):
		return "-fresh", "no room can be made for its return: " + filter
	}
	return "", ""
}

// dropErrorsOfRoom drops the errors that a lack of room explains, and those that follow from them in the same block.
// It returns those blocks.
func (s *simulation) dropErrorsOfRoom(
	c *reconcile.Controller, p *plan.Plan, part *spec.Spec,
) (blocks []spec.Address) {
	p.Errors = slices.DeleteFunc(p.Errors, func(m plan.Message) bool {
		isExplained := s.lacksAnyRoom(c, part, m) || s.keepsVolumeOfUnplaced(p, part, m)
		if isExplained {
			s.log("a lack of room explains: %s", m.Summary)
			blocks = append(blocks, m.Address.Block())
		}
		return isExplained
	})
	p.Errors = slices.DeleteFunc(p.Errors, func(m plan.Message) bool {
		return m.Code == plan.CodeBesideRefused && slices.Contains(blocks, m.Address.Block())
	})
	return blocks
}

// lacksAnyRoom reports whether an error is about a guest that can't return, and for which no host would have room
// even if it were new. The checks allow that, as for any new guest.
func (s *simulation) lacksAnyRoom(c *reconcile.Controller, part *spec.Spec, m plan.Message) bool {
	if m.Code != plan.CodeReturned {
		return false
	}
	for _, fresh := range [][]spec.Address{nil, {m.Address}} {
		plan, _, err := c.Plan(context.Background(), part, plan.Options{Fresh: fresh})
		if err != nil || findUnplaced(plan, m.Address) == nil {
			return false
		}
		s.log("%s has no host with -fresh %v: %s", m.Address, fresh, findUnplaced(plan, m.Address).Reason.Message)
	}
	return true
}

// keepsVolumeOfUnplaced reports whether an error is about a guest that keeps a volume because no host has room for the
// guest that is to have it next. That refusal is right for as long as the room is lacking.
func (s *simulation) keepsVolumeOfUnplaced(p *plan.Plan, part *spec.Spec, m plan.Message) bool {
	holder, ok := s.newestRecord().Instances.Get(string(m.Address))
	if m.Code != plan.CodeVolume || !ok {
		return false
	}
	return slices.ContainsFunc(p.Unplaced, func(u plan.Unplaced) bool {
		i := slices.IndexFunc(part.Instances, func(in spec.Instance) bool { return in.Address.Local() == u.Address.Local() })
		return i >= 0 && u.Reason.Code == plan.CodeNoValidHost &&
			slices.ContainsFunc(holder.AttachedVolumes(), func(d state.Disk) bool {
				return slices.ContainsFunc(part.Instances[i].Attach, func(at spec.Attach) bool {
					return at.Volume.Local() == d.Volume.Address.Local()
				})
			})
	})
}

// findUnplaced returns why no host has room for an instance, or nil.
func findUnplaced(p *plan.Plan, a spec.Address) *plan.Unplaced {
	for i := range p.Unplaced {
		if u := &p.Unplaced[i]; u.Address == a && u.Reason.Code == plan.CodeNoValidHost {
			return u
		}
	}
	return nil
}

func hasMessage(all []plan.Message, code string, a spec.Address) bool {
	return slices.ContainsFunc(all, func(m plan.Message) bool { return m.Code == code && m.Address == a })
}

// TestOperatorHidesNoRefusedReturn checks that only lack of room or the plan's advice leads to -fresh.
func TestOperatorHidesNoRefusedReturn(t *testing.T) {
	for _, c := range []struct {
		filter  string
		advised plan.RemedyKind
		want    string
	}{
		{"ram", "", "-fresh"},
		{"server_group_anti_affinity", "", "-fresh"},
		{"volume", plan.RemedyUndelete, "undelete"},
		{"volume", plan.RemedyFresh, "-fresh"},
		{"volume", "", ""},
		{"compatibility", "", ""},
		{"compute", plan.RemedyUndelete, ""},
	} {
		const a = "instance.a"
		plan := &plan.Plan{
			Errors: []plan.Message{{Code: plan.CodeReturned, Address: a, Remedy: plan.Remedy{Kind: c.advised}}},
			Unplaced: []plan.Unplaced{{
				Address: a, Reason: state.Reason{Code: plan.CodeNoValidHost},
				Placement: &placement.Placement{Rejections: []placement.Rejection{{Filter: "host"}, {Filter: c.filter}}},
			}},
		}
		if got, _ := chooseReturnRemedy(plan, a, nil); got != c.want {
			t.Errorf("%+v: the remedy is %q", c, got)
		}
	}
}
