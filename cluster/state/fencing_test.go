package state

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestOnlyItsOwnLeaderCompletesAFencing(t *testing.T) {
	m, _ := machineWithTrash(t)
	step := func(stage FenceStage) Command {
		return Command{SetFencing: &SetFencing{
			Host: h0, URI: m.st.Desired.host(h0).URI, Version: m.st.HostFencing(h0).Version, Epoch: 1, Stage: stage,
			Evidence: "seen",
		}}
	}
	m.mustRefuse(NotReady, step(HostSuspect))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	early := step(HostFencing)
	m.must(step(HostSuspect))
	m.mustRefuse(Stale, early)
	m.mustRefuse(WrongPhase, step(HostFenced))
	m.take(fleet(2, 1), createOp("9", web0, h0))
	m.mustRefuse(NoCapacity, start("9"))

	m.must(step(HostFencing))
	for _, epoch := range []uint64{1, 2} { // The old leader's proof, and a new leader's without an intent of its own.
		proof := step(HostFenced)
		proof.SetFencing.Epoch = epoch
		_, r := Apply(m.st, Entry{Index: m.st.Index + 1, Term: 2, At: m.now, Command: proof})
		if r.Refused == nil || r.Refused.Code != WrongEpoch {
			t.Errorf("epoch %d: %v", epoch, r.Refused)
		}
	}
	m.must(step(HostFenced))
	m.mustRefuse(WrongPhase, step(HostUp))

	var saved bytes.Buffer
	if err := Snapshot(m.st, &saved); err != nil {
		t.Fatal(err)
	}
	st, err := Restored(&saved)
	if err != nil || st.HostMode(h0) != spec.ModeFenced || !reflect.DeepEqual(st.HostFencing(h0), m.st.HostFencing(h0)) {
		t.Errorf("after a snapshot: %+v, %v", st.HostFencing(h0), err)
	}
	if mode := st.ModeOf(&spec.Host{Address: h0, URI: "sim://another"}); mode != spec.ModeActive {
		t.Errorf("another machine at its address is %s", mode)
	}
	if m.must(Command{Outdate: &Outdate{Why: "restored"}}); m.st.HostMode(h0) != spec.ModeActive {
		t.Error("the proof in an archive still counts")
	}
}
