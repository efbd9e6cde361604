package state

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func (m replicaMachine) beginMove(kind Kind, steps ...string) string {
	m.t.Helper()
	id := m.begin(Operation{Action: Migrate, Kind: kind, OntoReplica: true, Instance: web0, From: h0, To: h1})
	for _, step := range steps {
		m.must(Command{Step: &Step{Operation: id, Epoch: 1, Step: step}})
	}
	return id
}

func (m replicaMachine) addLayer(base, top string) {
	m.t.Helper()
	l := Layer{Base: base, Top: top}
	m.must(Command{NoteLayer: &NoteLayer{Epoch: 1, Instance: web0, UUID: m.guest().UUID, Layer: l}})
}

func TestCheckBesideAMoveLeavesItsLayers(t *testing.T) {
	m := newReplicaMachine(t)
	check := m.begin(Operation{Action: CheckReady, Instance: web0})
	m.beginMove(Live)
	m.addLayer("np-root", "np-here")
	m.addLayer("np-root-base", "np-there")
	m.end(check)
	if layers := m.guest().Layers; len(layers) != 2 {
		t.Errorf("its layers are %v", layers)
	}
}

func TestMoveOntoAReplicaTrashesTheCopyOfAFormerDisk(t *testing.T) {
	m := newReplicaMachine(t)
	id := m.beginMove(Cold)
	m.st.Instances = m.st.Instances.With(string(web0), m.withFiles("np-root", "np-other")) // as after a Refresh
	end := finish(id, "")
	end.Finish.Build = m.withFiles("np-root-base", "np-new")
	m.must(end)
	if !m.st.HasInTrash(h1, Pool{}, "np-eph-base") || m.st.HasInTrash(h1, Pool{}, "np-root-base") {
		t.Errorf("the trash has %d entries, and not only the base of the former disk", m.st.Trash.Len())
	}
}

func TestEndOfAMoveOntoAReplica(t *testing.T) {
	left := &ReplicaCopy{Disks: []ReplicaDisk{
		{Of: "np-root-base", Base: "np-root", Layer: "np-here"}, {Of: "np-eph-base", Base: "np-eph"},
	}}
	for name, c := range map[string]struct {
		err     string
		left    *ReplicaCopy
		layer   string
		trashed bool
	}{
		"the source is the replica": {left: left, layer: "np-there"},
		"the source is given up":    {layer: "np-there", trashed: true},
		"it fails":                  {err: "no", layer: "np-here"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newReplicaMachine(t)
			end := finish(m.beginMove(Live), c.err)
			m.addLayer("np-root", "np-here")
			m.addLayer("np-root-base", "np-there")
			end.Finish.Build, end.Finish.Replica = m.withFiles("np-root-base", "np-eph-base"), c.left
			m.must(end)
			m.checkIndex()
			m.wantRoom(2048, 2048, 0)
			if in := m.guest(); len(in.Layers) != 1 || in.Layers[0].Top != c.layer {
				t.Errorf("its layers are %v, want %s", in.Layers, c.layer)
			}
			if usable, why := m.st.UsableReplica(m.guest()); (usable == nil) != c.trashed {
				t.Errorf("its replica is %+v: %s", usable, why)
			}
			for _, file := range []string{"np-root", "np-eph", "np-here"} {
				if m.st.HasInTrash(h0, Pool{}, file) != c.trashed {
					t.Errorf("%s is in the trash: %t", file, !c.trashed)
				}
			}
		})
	}
}

func TestFailedColdMoveKeepsOnlyBasesThatWereChecked(t *testing.T) {
	steps := []string{StepBasesOffered + "a", StepBasesBack + "a", StepBasesOffered + "b"}
	for n := range len(steps) + 1 {
		m := newReplicaMachine(t)
		m.must(finish(m.beginMove(Cold, steps[:n]...), "no"))
		if n%2 == 0 {
			m.wantUnusable("")
		} else {
			m.wantTrash(time.Hour, "np-eph-base", "np-layer", "np-root-base")
		}
	}
}

func TestRecordedLayerCountsAsItsDisk(t *testing.T) {
	m := newReplicaMachine(t)
	use := DisksInUse{Defined: []string{"np-top", "np-eph"}, Backing: []string{"np-root"}}
	if len(new(State).OtherDisks(m.guest(), use)) == 0 {
		t.Error("an unknown overlay counts as the disk")
	}
	m.addLayer("np-root", "np-top")
	if others := new(State).OtherDisks(m.guest(), use); len(others) > 0 || !slices.Contains(use.Defined, "np-top") {
		t.Errorf("with its layer it %v, and the list is %v", others, use.Defined)
	}
	if m.st.Holders()(&Trash{Host: h0, Disks: []Disk{{Path: "np-top"}}}) != web0 {
		t.Error("the trash may delete the layer")
	}
}

func TestTakeoverKeepsTheLayers(t *testing.T) {
	m := newReplicaMachine(t)
	stamped := *m.guest()
	stamped.Generation++
	m.addLayer("np-root", "np-top")
	m.must(Command{Restore: &RecordFound{Instances: []Instance{stamped}}})
	if layers := m.guest().Layers; len(layers) != 1 {
		t.Errorf("its layers are %v", layers)
	}
}

func TestDiscardedDiskIsRevertedOnlyWithItsLayer(t *testing.T) {
	m := newReplicaMachine(t)
	id := m.beginMove(Live)
	m.addLayer("np-root", "np-top")
	old, kept := m.guest(), m.withFiles("np-root-base", "np-eph-base")
	kept.Host, kept.Generation = h1, old.Generation+2
	m.must(Command{Resolve: &Resolve{
		Generation: old.Generation, Operation: id, Kept: *kept, Finishes: true, Discarded: []Instance{*old},
		Litter: []HostedDisk{old.LayerFile(old.Layers[0])},
	}})
	var got []string
	for _, trash := range m.st.Trash.All() {
		if hasFile(trash.Disks, "np-root") || hasFile(trash.Disks, "np-top") {
			got = append(got, fmt.Sprint(len(trash.Disks), trash.Layers, trash.Revertible()))
		}
	}
	if want := fmt.Sprint(2, old.Layers, true); !slices.Equal(got, []string{want}) {
		t.Errorf("the entries are %q, want %q", got, want)
	}
}
