package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

var vms = hypervisor.Pool{Path: "/srv/vms", Shared: true}

// inPool returns the files in the shared pool whose names contain part.
func (l *lab) inPool(part string) []string {
	l.t.Helper()
	volumes, err := l.world.OpenDirect("kvm1").ListVolumes(l.t.Context(), vms)
	if err != nil {
		l.t.Fatal(err)
	}
	var names []string
	for _, v := range volumes {
		if strings.Contains(v.Name, part) {
			names = append(names, v.Name)
		}
	}
	return names
}

func (l *lab) relabel(t *testing.T, label operation.Label) {
	t.Helper()
	if err := label.Write(t.Context(), l.world.OpenDirect("kvm1"), vms); err != nil {
		t.Fatal(err)
	}
}

// staleDomain defines the shelved instance on a host as it was at a generation.
func (l *lab) staleDomain(t *testing.T, generation uint64) {
	t.Helper()
	st := l.rec.State()
	s, _ := st.Shelved.Get("instance.vm[0]")
	in := s.Instance
	in.Generation = generation
	stamp, err := operation.Stamp(st, &in, "")
	if err == nil {
		err = l.world.OpenDirect("kvm3").DefineDomain(t.Context(),
			hypervisor.Definition{UUID: in.UUID, Name: in.Domain, Stamp: stamp, VCPUs: 1, MemoryMiB: 64})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestTakeoverLeavesImages: images that may be outdated or foreign, and unexplained files, are reported and left alone.
func TestTakeoverLeavesImages(t *testing.T) {
	shelvedNow := func(l *lab) *state.Shelved { s, _ := l.rec.State().Shelved.Get("instance.vm[0]"); return s }
	for name, c := range map[string]struct {
		change  func(t *testing.T, l *lab)
		shelved int
		says    string
	}{
		"nothing changed": {func(*testing.T, *lab) {}, 1, ""},
		"no label": {func(t *testing.T, l *lab) {
			if err := disk.DropLabels(t.Context(), l.world.OpenDirect("kvm1"), vms,
				operation.Label{Shelved: shelvedNow(l)}.Files()[0]); err != nil {
				t.Fatal(err)
			}
		}, 0, "in /srv/vms nothing has np-"},
		"a damaged label": {func(t *testing.T, l *lab) {
			for _, label := range l.inPool("-root-g") {
				if _, ok := disk.ImageOfLabel(label); ok {
					if err := l.world.OpenDirect("kvm1").UploadVolume(t.Context(), vms, label,
						strings.NewReader("novaplan"), 8, nil); err != nil {
						t.Fatal(err)
					}
				}
			}
		}, 0, "in /srv/vms nothing has np-"},
		"an image is gone": {func(t *testing.T, l *lab) {
			if err := l.world.OpenDirect("kvm1").DeleteVolume(t.Context(), vms,
				operation.Label{Shelved: shelvedNow(l)}.Files()[0]); err != nil {
				t.Fatal(err)
			}
		}, 0, "is gone"},
		"another cluster's": {func(t *testing.T, l *lab) {
			l.relabel(t, operation.Label{
				Cluster: "other", Fleet: "default", Machine: "elsewhere", Shelved: shelvedNow(l),
			})
		}, 0, "cluster other made it"},
		"another fleet's": {func(t *testing.T, l *lab) {
			l.relabel(t, operation.Label{Cluster: "other", Fleet: "theirs", Shelved: shelvedNow(l)})
		}, 0, ""},
		"a domain of it": {func(t *testing.T, l *lab) {
			l.staleDomain(t, shelvedNow(l).Instance.Generation)
		}, 0, "on kvm3 is as new, or newer"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, true)
				l.startController()
				l.wantInstances(1)
				l.apply()
				l.setPower(spec.Shelved)
				l.apply()
				l.passDays(2)
				c.change(t, l)
				l.loseRecord()
				defer func() { l.kill() }()
				left := strings.Join(l.takeover(), "\n")
				if n := l.rec.State().Shelved.Len(); n != c.shelved || !strings.Contains(left, c.says) ||
					(left == "") != (c.says == "") {
					t.Errorf("%d are shelved, want %d; left alone: %q, want %q", n, c.shelved, left, c.says)
				}
				l.checkNoViolations()
			})
		})
	}
}

// TestTakeoverBesideAnOldDefinition: a host that was unreachable while its instance was moved and shelved still has its
// definition. Starting that would boot an older disk, so neither it nor the image is taken over until the definition is
// removed.
func TestTakeoverBesideAnOldDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		l.wantInstances(1)
		l.apply()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(l)
		l.apply()
		l.setPower(spec.Shelved)
		l.apply()
		s, _ := l.rec.State().Shelved.Get("instance.vm[0]")
		l.staleDomain(t, s.Instance.Generation-1)
		l.loseRecord()
		defer func() { l.kill() }()
		wanted := l.copySpec()
		err := l.c.Takeover(t.Context(), &wanted, nil, "test")
		if st := l.rec.State(); err == nil || !strings.Contains(err.Error(), "undefine it there") ||
			st.Shelved.Len()+st.Instances.Len() != 0 {
			t.Fatalf("%v\n%s", err, l.dump())
		}
		if err := l.world.OpenDirect("kvm3").UndefineDomain(t.Context(), s.Instance.UUID); err != nil {
			t.Fatal(err)
		}
		l.takeover()
		l.setPower(spec.Running)
		l.apply()
		l.checkNoViolations()
		if in, _ := l.vm(0); in.UUID != s.Instance.UUID || l.runningTotal() != 1 {
			t.Errorf("it is %+v\n%s", in, l.dump())
		}
	})
}

// TestTakeoverWaitsForImages: while a host is silent its guests may be newer than any image, so none is taken.
func TestTakeoverWaitsForImages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		l.wantInstances(1)
		l.apply()
		l.setPower(spec.Shelved)
		l.apply()
		l.loseRecord()
		defer func() { l.kill() }()
		l.world.SetCondition("kvm3", sim.Cut)
		wanted := l.copySpec()
		if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err == nil || l.rec.State().Shelved.Len() != 0 {
			t.Fatalf("%v: %d are shelved", err, l.rec.State().Shelved.Len())
		}
		l.world.SetCondition("kvm3", sim.Up)
		l.takeover()
		l.setPower(spec.Running)
		l.apply()
		l.checkNoViolations()
		if l.runningTotal() != 1 {
			t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// TestTakeoverOfAnOldCopy: the instance was shelved or unshelved after the record was copied.
func TestTakeoverOfAnOldCopy(t *testing.T) {
	for name, c := range map[string]struct{ then, since spec.Power }{
		"shelved since":   {spec.Running, spec.Shelved},
		"came back since": {spec.Shelved, spec.Running},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, true)
				l.startController()
				l.wantInstances(1)
				l.apply()
				l.setPower(c.then)
				l.apply()
				old := l.rec.State()
				l.kill()
				l.startController()
				l.setPower(c.since)
				l.apply()
				now := lives(l.rec.State())
				l.kill()
				l.useOldRecord(old)
				l.startController()
				defer func() { l.kill() }()
				l.takeover()
				st := l.rec.State()
				if st.Shelved.Len()+st.Instances.Len() != 1 || (st.Shelved.Len() == 1) != (c.since == spec.Shelved) ||
					lives(st)["instance.vm[0]"] != now["instance.vm[0]"] {
					t.Fatalf("%d are shelved, %d on hosts", st.Shelved.Len(), st.Instances.Len())
				}
				l.apply()
				l.checkNoViolations()
				l.checkNothingToDo()
			})
		})
	}
}

// TestLabelsFollowTheRecord: image labels match the record after a rename, a discarded snapshot, and an unshelve.
func TestLabelsFollowTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer func() { l.kill() }()
		keep := func() {
			t.Helper()
			if err := l.c.Housekeeping(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		l.wantInstances(1)
		l.apply()
		ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "golden"})(l)
		l.apply()
		l.setPower(spec.Shelved)
		l.apply()
		before := l.inPool(".label")
		if keep(); len(before) != 2 || !slices.Equal(l.inPool(".label"), before) {
			t.Errorf("there were %v, and are %v though nothing has changed", before, l.inPool(".label"))
		}
		l.spec.Instances[0].Address = "instance.other[0]"
		l.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		l.apply()
		keep()
		l.loseRecord()
		if l.takeover(); l.rec.State().Shelved.Len() != 1 || lives(l.rec.State())["instance.other[0]"] == "" {
			t.Errorf("after a rename there are %v", lives(l.rec.State()))
		}
		l.spec.Moved = nil
		l.setPower(spec.Running)
		l.asks = []plan.Ask{{Action: plan.AskDiscard, Instance: "snapshot.golden"}}
		l.apply()
		l.apply()
		if keep(); len(l.inPool(".label")) != 0 {
			t.Errorf("labels are left: %v", l.inPool(".label"))
		}
	})
}
