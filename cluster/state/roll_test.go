package state

import (
	"bytes"
	"reflect"
	"testing"
)

// exerciseMaintenance ends with a roll in progress and a recorded decision.
func exerciseMaintenance(t *testing.T) *machine {
	m, _ := machineWithTrash(t)
	s := fleet(2, 1)
	roll := func(version uint64, stage RollStage) Command {
		return Command{SetRoll: &SetRoll{Version: version, By: "me", Message: string(stage), Roll: &Roll{
			Hosts: []RollHost{{Host: RefTo(&s.Hosts[0]), Wave: 1, Stage: stage, Had: []string{"network lan"}}},
		}}}
	}
	m.mustRefuse(NotReady, roll(0, RollDraining))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelMaintenance}})
	m.must(roll(0, RollDraining))
	m.mustRefuse(Stale, roll(0, RollEmpty))

	create := createOp("9", web0, h0)
	create.Decision = &Decision{Host: "h0", Candidates: 2, Rejections: []Rejection{{Filter: "ram", Hosts: 1}},
		Best: []Weighed{{Host: "h0", Weight: 0.1, Parts: []WeightPart{{"ram", 1024, 0.1, 1}}}}}
	m.take(s, create)
	m.mustRefuse(NoCapacity, start("9"))
	m.must(roll(m.st.Roll.Version, RollDone))
	m.run("9")
	return m
}

func TestRollsAndDecisionsSurviveASnapshot(t *testing.T) {
	m := exerciseMaintenance(t)
	var saved bytes.Buffer
	if err := Snapshot(m.st, &saved); err != nil {
		t.Fatal(err)
	}
	st, err := Restored(&saved)
	if err != nil || !reflect.DeepEqual(st.Roll, m.st.Roll) {
		t.Fatalf("%+v, %v", st.Roll, err)
	}
	in, _ := st.Instances.Get(string(web0))
	if p, _ := st.Placements.Get(in.UUID); p.Decision.Best[0].Weight != 0.1 || m.op("9").Decision != nil {
		t.Errorf("%+v", p)
	}
}
