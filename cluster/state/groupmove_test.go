package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// groupMoveOp is a migrate that is part of moving the group.
func groupMoveOp(id string, instance, from, to spec.Address) Operation {
	op := migrateOp(id, instance, from, to)
	op.Unit, op.Size = "server_group.g", small
	return op
}

// machineWithAffinityGroup is a group of three on h0.
func machineWithAffinityGroup(t *testing.T, split bool) *machine {
	s := specWithGroup(3, 3, spec.Affinity)
	s.Groups[0].SplitWhileMoving = split
	m := machineWithSpec(t, s)
	m.approve(nil, createOp("1", web0, h0), createOp("2", web1, h0), createOp("3", web2, h0))
	for _, id := range []string{"1", "2", "3"} {
		m.run(id)
	}
	return m
}

func TestAGroupIsSplitOnlyWhileAllOfItMoves(t *testing.T) {
	m := machineWithAffinityGroup(t, true)
	m.approve(nil, groupMoveOp("a", web0, h0, h1), groupMoveOp("b", web1, h0, h1))
	m.mustRefuse(GroupPolicy, start("a")) // web2 would stay
	m.approve(nil, groupMoveOp("c", web2, h0, h2))
	m.mustRefuse(GroupPolicy, start("a")) // web2 goes elsewhere
	m.approve(nil, groupMoveOp("d", web2, h0, h1), migrateOp("e", web2, h0, h1))
	m.must(start("a"))
	m.mustRefuse(GroupPolicy, start("c")) // a third host
	m.mustRefuse(GroupPolicy, start("e")) // not part of the move
	m.must(finish("a", ""))
	m.must(start("b"))
	m.must(finish("b", "broke"))
	m.must(start("d")) // the group is already split, and this move reunites it
	m.must(finish("d", ""))
	m.approve(nil, groupMoveOp("f", web1, h0, h1))
	m.run("f")
	for _, a := range []spec.Address{web0, web1, web2} {
		if in, _ := m.st.Instances.Get(string(a)); in.Host != h1 {
			t.Errorf("%s is on %s", a, in.Host)
		}
	}
}

func TestASplitThatTheSpecDoesNotAllow(t *testing.T) {
	m := machineWithAffinityGroup(t, false)
	all := []Operation{groupMoveOp("a", web0, h0, h1), groupMoveOp("b", web1, h0, h1), groupMoveOp("c", web2, h0, h1)}
	m.approve(nil, all...)
	m.mustRefuse(GroupPolicy, start("a"))
	m.approve(nil, actionOp("x", Stop, web0), actionOp("y", Stop, web1), actionOp("z", Stop, web2))
	m.run("x")
	m.run("y")
	m.mustRefuse(GroupPolicy, start("a")) // one of them runs
	m.run("z")
	for _, op := range all {
		m.run(op.ID)
	}
}

func TestAMoveOfAGroupHasNoOtherTarget(t *testing.T) {
	m := machineWithAffinityGroup(t, true)
	m.approve(nil, groupMoveOp("a", web0, h0, h1), groupMoveOp("b", web1, h0, h1), groupMoveOp("c", web2, h0, h1))
	m.must(start("a"))
	m.mustRefuse(GroupPolicy, Command{Retarget: &Retarget{Operation: "a", Epoch: 1, To: h2, Error: "broke"}})
}
