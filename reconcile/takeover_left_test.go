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
func (f *fleet) inPool(part string) []string {
	f.t.Helper()
	volumes, err := f.world.OpenDirect("kvm1").ListVolumes(f.t.Context(), vms)
	if err != nil {
		f.t.Fatal(err)
	}
	var names []string
	for _, v := range volumes {
		if strings.Contains(v.Name, part) {
			names = append(names, v.Name)
		}
	}
	return names
}

func (f *fleet) relabel(t *testing.T, label operation.Label) {
	t.Helper()
	if err := label.Write(t.Context(), f.world.OpenDirect("kvm1"), vms); err != nil {
		t.Fatal(err)
	}
}

// staleDomain defines the shelved instance on a host as it was at a generation.
func (f *fleet) staleDomain(t *testing.T, generation uint64) {
	t.Helper()
	st := f.rec.State()
	s, _ := st.Shelved.Get("instance.vm[0]")
	in := s.Instance
	in.Generation = generation
	stamp, err := operation.Stamp(st, &in, "")
	if err == nil {
		err = f.world.OpenDirect("kvm3").DefineDomain(t.Context(),
			hypervisor.Definition{UUID: in.UUID, Name: in.Domain, Stamp: stamp, VCPUs: 1, MemoryMiB: 64})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestTakeoverLeavesImages: images that may be outdated or foreign, and unexplained files, are reported and left alone.
func TestTakeoverLeavesImages(t *testing.T) {
	shelvedNow := func(f *fleet) *state.Shelved { s, _ := f.rec.State().Shelved.Get("instance.vm[0]"); return s }
	for name, c := range map[string]struct {
		change  func(t *testing.T, f *fleet)
		shelved int
		says    string
	}{
		"nothing changed": {func(*testing.T, *fleet) {}, 1, ""},
		"no label": {func(t *testing.T, f *fleet) {
			if err := disk.DropLabels(t.Context(), f.world.OpenDirect("kvm1"), vms,
				operation.Label{Shelved: shelvedNow(f)}.Files()[0]); err != nil {
				t.Fatal(err)
			}
		}, 0, "in /srv/vms nothing has np-"},
		"a damaged label": {func(t *testing.T, f *fleet) {
			for _, label := range f.inPool("-root-g") {
				if _, ok := disk.ImageOfLabel(label); ok {
					if err := f.world.OpenDirect("kvm1").UploadVolume(t.Context(), vms, label,
						strings.NewReader("novaplan"), 8, nil); err != nil {
						t.Fatal(err)
					}
				}
			}
		}, 0, "in /srv/vms nothing has np-"},
		"an image is gone": {func(t *testing.T, f *fleet) {
			if err := f.world.OpenDirect("kvm1").DeleteVolume(t.Context(), vms,
				operation.Label{Shelved: shelvedNow(f)}.Files()[0]); err != nil {
				t.Fatal(err)
			}
		}, 0, "is gone"},
		"another cluster's": {func(t *testing.T, f *fleet) {
			f.relabel(t, operation.Label{
				Cluster: "other", Fleet: "default", Machine: "elsewhere", Shelved: shelvedNow(f),
			})
		}, 0, "cluster other made it"},
		"another fleet's": {func(t *testing.T, f *fleet) {
			f.relabel(t, operation.Label{Cluster: "other", Fleet: "theirs", Shelved: shelvedNow(f)})
		}, 0, ""},
		"a domain of it": {func(t *testing.T, f *fleet) {
			f.staleDomain(t, shelvedNow(f).Instance.Generation)
		}, 0, "on kvm3 is as new, or newer"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				f.wantInstances(1)
				f.apply()
				f.setPower(spec.Shelved)
				f.apply()
				f.passDays(2)
				c.change(t, f)
				f.loseRecord()
				defer func() { f.kill() }()
				left := strings.Join(f.takeover(), "\n")
				if n := f.rec.State().Shelved.Len(); n != c.shelved || !strings.Contains(left, c.says) ||
					(left == "") != (c.says == "") {
					t.Errorf("%d are shelved, want %d; left alone: %q, want %q", n, c.shelved, left, c.says)
				}
				f.checkNoViolations()
			})
		})
	}
}

// TestTakeoverBesideAnOldDefinition: a host that was unreachable while its instance was moved and shelved still has its
// definition. Starting that would boot an older disk, so neither it nor the image is taken over until the definition is
// removed.
func TestTakeoverBesideAnOldDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		f.wantInstances(1)
		f.apply()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(f)
		f.apply()
		f.setPower(spec.Shelved)
		f.apply()
		s, _ := f.rec.State().Shelved.Get("instance.vm[0]")
		f.staleDomain(t, s.Instance.Generation-1)
		f.loseRecord()
		defer func() { f.kill() }()
		wanted := f.copySpec()
		err := f.c.Takeover(t.Context(), &wanted, nil, "test")
		if st := f.rec.State(); err == nil || !strings.Contains(err.Error(), "undefine it there") ||
			st.Shelved.Len()+st.Instances.Len() != 0 {
			t.Fatalf("%v\n%s", err, f.dump())
		}
		if err := f.world.OpenDirect("kvm3").UndefineDomain(t.Context(), s.Instance.UUID); err != nil {
			t.Fatal(err)
		}
		f.takeover()
		f.setPower(spec.Running)
		f.apply()
		f.checkNoViolations()
		if in, _ := f.vm(0); in.UUID != s.Instance.UUID || f.runningTotal() != 1 {
			t.Errorf("it is %+v\n%s", in, f.dump())
		}
	})
}

// TestTakeoverWaitsForImages: while a host is silent its guests may be newer than any image, so none is taken.
func TestTakeoverWaitsForImages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		f.wantInstances(1)
		f.apply()
		f.setPower(spec.Shelved)
		f.apply()
		f.loseRecord()
		defer func() { f.kill() }()
		f.world.SetCondition("kvm3", sim.Cut)
		wanted := f.copySpec()
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err == nil || f.rec.State().Shelved.Len() != 0 {
			t.Fatalf("%v: %d are shelved", err, f.rec.State().Shelved.Len())
		}
		f.world.SetCondition("kvm3", sim.Up)
		f.takeover()
		f.setPower(spec.Running)
		f.apply()
		f.checkNoViolations()
		if f.runningTotal() != 1 {
			t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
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
				f := newFleet(t, 3, true)
				f.startController()
				f.wantInstances(1)
				f.apply()
				f.setPower(c.then)
				f.apply()
				old := f.rec.State()
				f.kill()
				f.startController()
				f.setPower(c.since)
				f.apply()
				now := lives(f.rec.State())
				f.kill()
				f.useOldRecord(old)
				f.startController()
				defer func() { f.kill() }()
				f.takeover()
				st := f.rec.State()
				if st.Shelved.Len()+st.Instances.Len() != 1 || (st.Shelved.Len() == 1) != (c.since == spec.Shelved) ||
					lives(st)["instance.vm[0]"] != now["instance.vm[0]"] {
					t.Fatalf("%d are shelved, %d on hosts", st.Shelved.Len(), st.Instances.Len())
				}
				f.apply()
				f.checkNoViolations()
				f.checkNothingToDo()
			})
		})
	}
}

// TestLabelsFollowTheRecord: image labels match the record after a rename, a discarded snapshot, and an unshelve.
func TestLabelsFollowTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer func() { f.kill() }()
		keep := func() {
			t.Helper()
			if err := f.c.Housekeeping(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		f.wantInstances(1)
		f.apply()
		ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "golden"})(f)
		f.apply()
		f.setPower(spec.Shelved)
		f.apply()
		before := f.inPool(".label")
		if keep(); len(before) != 2 || !slices.Equal(f.inPool(".label"), before) {
			t.Errorf("there were %v, and are %v though nothing has changed", before, f.inPool(".label"))
		}
		f.spec.Instances[0].Address = "instance.other[0]"
		f.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		f.apply()
		keep()
		f.loseRecord()
		if f.takeover(); f.rec.State().Shelved.Len() != 1 || lives(f.rec.State())["instance.other[0]"] == "" {
			t.Errorf("after a rename there are %v", lives(f.rec.State()))
		}
		f.spec.Moved = nil
		f.setPower(spec.Running)
		f.asks = []plan.Ask{{Action: plan.AskDiscard, Instance: "snapshot.golden"}}
		f.apply()
		f.apply()
		if keep(); len(f.inPool(".label")) != 0 {
			t.Errorf("labels are left: %v", f.inPool(".label"))
		}
	})
}
