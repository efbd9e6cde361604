package reconcile_test

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func (f *fleet) putFile(host, file string, bytes int64) {
	f.t.Helper()
	h, pool := f.world.OpenDirect(host), f.poolOfFile(file)
	_, err := h.EnsurePool(f.t.Context(), pool)
	f.must(err)
	_, err = h.CreateVolume(f.t.Context(), pool,
		hypervisor.VolumeSpec{Name: path.Base(file), Format: "raw", Bytes: bytes})
	f.must(err)
}

// The plan avoids a host that has something in the guest's way, and names that once no host is left.
func TestPlanAvoidsNamesakes(t *testing.T) {
	for said, obstruct := range map[string]func(f *fleet, host string){
		"has a file /data/old1.img":        func(f *fleet, host string) { f.putFile(host, "/data/old1.img", 1<<20) },
		"has another file /iso/images.iso": func(f *fleet, host string) { f.putFile(host, "/iso/images.iso", 1<<20) },
		"has another domain named old1": func(f *fleet, host string) {
			twin := stranger(int(host[3]))
			twin.Name, twin.Disks = "old1", nil
			f.must(f.world.OpenDirect(host).DefineDomain(f.t.Context(), twin))
		},
	} {
		inFleetOfThree(t, false, func(t *testing.T, f *fleet) {
			f.wantAdopted(stranger(1))
			f.apply()
			f.setMode(1, spec.ModeDrain)
			first := f.plan().Operations[0].To
			obstruct(f, f.hostName(first))
			p := f.plan()
			if len(p.Operations) != 1 || p.Operations[0].To == first {
				t.Fatalf("%s: the plan: %+v", said, p)
			}
			obstruct(f, f.hostName(p.Operations[0].To))
			if p = f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), said) {
				t.Errorf("%s: the plan: %+v", said, p)
			}
		})
	}
}

func TestNamesakesAreNotSentToOneHost(t *testing.T) {
	inFleetOfThree(t, false, func(t *testing.T, f *fleet) {
		twin := stranger(2)
		twin.Name, twin.Disks = "old1", twin.Disks[1:2]
		f.wantAdopted(stranger(1))
		f.putFile("kvm2", twin.Disks[0].Path, 10<<30)
		twin.Disks[0].Role = hypervisor.DiskRoot
		f.must(f.world.OpenDirect("kvm2").DefineDomain(t.Context(), twin))
		block := f.spec.Instances[0]
		block.Address, block.Name, block.State = "instance.twin", "twin", spec.Stopped
		block.Adopt = &spec.Adopt{UUID: twin.UUID}
		f.spec.Instances = append(f.spec.Instances, block)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		f.setMode(2, spec.ModeDrain)
		if p := f.plan(); len(p.Operations) != 1 ||
			!strings.Contains(fmt.Sprint(p.Errors), "a domain named old1 with") {
			t.Errorf("the plan: %+v", p)
		}
	})
}

// A base image that only the source has, under a disk on shared storage, matters to a drain and to an evacuation.
func TestSharedDiskOnLocalBase(t *testing.T) {
	for _, mode := range []spec.Mode{spec.ModeDrain, spec.ModeFenced} {
		inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
			def := stranger(1)
			def.Disks = def.Disks[:1]
			def.Disks[0].Path = f.spec.Pools[0].Path + "/top"
			f.plan()
			f.putFile("kvm1", "/base/debian", 10<<30)
			h, pool := f.world.OpenDirect("kvm1"), f.poolOfFile(def.Disks[0].Path)
			_, err := h.EnsurePool(t.Context(), pool)
			f.must(err)
			_, err = h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{
				Name: "top", Format: "qcow2", Bytes: 10 << 30, BackingPath: "/base/debian", BackingFormat: "raw",
			})
			f.must(err)
			f.wantAdopted(def)
			f.apply()
			if f.setMode(1, mode); mode == spec.ModeFenced {
				f.killHost(1)
			}
			if p := f.plan(); len(p.Operations) > 0 ||
				!strings.Contains(p.Unplaced[0].Placement.Nearest.Message, "lacks /base/debian") {
				t.Fatalf("%s: the plan: %+v", mode, p)
			}
			f.putFile("kvm3", "/base/debian", 10<<30)
			if f.apply(); f.runningByHost()["kvm3"] != 1 {
				t.Errorf("%s\n%s", mode, f.dump())
			}
		})
	}
}

// What appears after the plan is found before the guest is shut down, and the next host is tried.
func TestOperationAsksAgain(t *testing.T) {
	inFleetOfThree(t, false, func(t *testing.T, f *fleet) {
		def := stranger(1)
		def.Disks = def.Disks[:1]
		f.wantAdopted(def)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		first := f.plan().Operations[0].To
		f.kill()
		f.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
			if op.Action == state.Migrate && op.To == first {
				t.Errorf("the step %s ran for %s", step, first)
			}
		}
		f.startController()
		// The plan and its approval learn nothing.
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SampleFile", Times: 2})
		f.putFile(f.hostName(first), def.Disks[0].Path, 1<<20)
		f.apply()
		in, _ := f.rec.State().Instances.Get("instance.old1")
		if in.Host == first || in.Host == "host.kvm1" {
			t.Errorf("it is on %s\n%s", in.Host, f.dump())
		}
	})
}
