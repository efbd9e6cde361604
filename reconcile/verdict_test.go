package reconcile_test

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func (l *lab) putFile(host, file string, bytes int64) {
	l.t.Helper()
	h, pool := l.world.OpenDirect(host), l.poolOfFile(file)
	_, err := h.EnsurePool(l.t.Context(), pool)
	l.must(err)
	_, err = h.CreateVolume(l.t.Context(), pool,
		hypervisor.VolumeSpec{Name: path.Base(file), Format: "raw", Bytes: bytes})
	l.must(err)
}

func inLabOfThree(t *testing.T, shared bool, test func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, shared)
		l.startController()
		defer func() { l.kill() }()
		test(t, l)
	})
}

// The plan avoids a host that has something in the guest's way, and names that once no host is left.
func TestPlanAvoidsNamesakes(t *testing.T) {
	for said, obstruct := range map[string]func(l *lab, host string){
		"has a file /data/old1.img":        func(l *lab, host string) { l.putFile(host, "/data/old1.img", 1<<20) },
		"has another file /iso/images.iso": func(l *lab, host string) { l.putFile(host, "/iso/images.iso", 1<<20) },
		"has another domain named old1": func(l *lab, host string) {
			twin := stranger(int(host[3]))
			twin.Name, twin.Disks = "old1", nil
			l.must(l.world.OpenDirect(host).DefineDomain(l.t.Context(), twin))
		},
	} {
		inLabOfThree(t, false, func(t *testing.T, l *lab) {
			l.wantAdopted(stranger(1))
			l.apply()
			l.setMode(1, spec.ModeDrain)
			first := l.plan().Operations[0].To
			obstruct(l, l.hostName(first))
			p := l.plan()
			if len(p.Operations) != 1 || p.Operations[0].To == first {
				t.Fatalf("%s: the plan: %+v", said, p)
			}
			obstruct(l, l.hostName(p.Operations[0].To))
			if p = l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), said) {
				t.Errorf("%s: the plan: %+v", said, p)
			}
		})
	}
}

func TestNamesakesAreNotSentToOneHost(t *testing.T) {
	inLabOfThree(t, false, func(t *testing.T, l *lab) {
		twin := stranger(2)
		twin.Name, twin.Disks = "old1", twin.Disks[1:2]
		l.wantAdopted(stranger(1))
		l.putFile("kvm2", twin.Disks[0].Path, 10<<30)
		twin.Disks[0].Role = hypervisor.DiskRoot
		l.must(l.world.OpenDirect("kvm2").DefineDomain(t.Context(), twin))
		block := l.spec.Instances[0]
		block.Address, block.Name, block.State = "instance.twin", "twin", spec.Stopped
		block.Adopt = &spec.Adopt{UUID: twin.UUID}
		l.spec.Instances = append(l.spec.Instances, block)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		l.setMode(2, spec.ModeDrain)
		if p := l.plan(); len(p.Operations) != 1 ||
			!strings.Contains(fmt.Sprint(p.Errors), "a domain named old1 with") {
			t.Errorf("the plan: %+v", p)
		}
	})
}

// A base image that only the source has, under a disk on shared storage, matters to a drain and to an evacuation.
func TestSharedDiskOnLocalBase(t *testing.T) {
	for _, mode := range []spec.Mode{spec.ModeDrain, spec.ModeFenced} {
		inLabOfThree(t, true, func(t *testing.T, l *lab) {
			def := stranger(1)
			def.Disks = def.Disks[:1]
			def.Disks[0].Path = l.spec.Pools[0].Path + "/top"
			l.plan()
			l.putFile("kvm1", "/base/debian", 10<<30)
			h, pool := l.world.OpenDirect("kvm1"), l.poolOfFile(def.Disks[0].Path)
			_, err := h.EnsurePool(t.Context(), pool)
			l.must(err)
			_, err = h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{
				Name: "top", Format: "qcow2", Bytes: 10 << 30, BackingPath: "/base/debian", BackingFormat: "raw",
			})
			l.must(err)
			l.wantAdopted(def)
			l.apply()
			if l.setMode(1, mode); mode == spec.ModeFenced {
				l.killHost(1)
			}
			if p := l.plan(); len(p.Operations) > 0 ||
				!strings.Contains(p.Unplaced[0].Placement.Nearest.Message, "lacks /base/debian") {
				t.Fatalf("%s: the plan: %+v", mode, p)
			}
			l.putFile("kvm3", "/base/debian", 10<<30)
			if l.apply(); l.runningByHost()["kvm3"] != 1 {
				t.Errorf("%s\n%s", mode, l.dump())
			}
		})
	}
}

// What appears after the plan is found before the guest is shut down, and the next host is tried.
func TestOperationAsksAgain(t *testing.T) {
	inLabOfThree(t, false, func(t *testing.T, l *lab) {
		def := stranger(1)
		def.Disks = def.Disks[:1]
		l.wantAdopted(def)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		first := l.plan().Operations[0].To
		l.kill()
		l.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
			if op.Action == state.Migrate && op.To == first {
				t.Errorf("the step %s ran for %s", step, first)
			}
		}
		l.startController()
		// The plan and its approval learn nothing.
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SampleFile", Times: 2})
		l.putFile(l.hostName(first), def.Disks[0].Path, 1<<20)
		l.apply()
		in, _ := l.rec.State().Instances.Get("instance.old1")
		if in.Host == first || in.Host == "host.kvm1" {
			t.Errorf("it is on %s\n%s", in.Host, l.dump())
		}
	})
}
