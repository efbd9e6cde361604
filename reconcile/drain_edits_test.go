package reconcile_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// guestEdits change a guest that has the first of two volumes.
var guestEdits = map[string]func(*fleet){
	"grow a volume":          func(f *fleet) { f.spec.Volumes[0].Size *= 2 },
	"grow a detached volume": func(f *fleet) { f.spec.Volumes[1].Size *= 2 },
	"move a volume":          func(f *fleet) { f.spec.Volumes[0].Pool = "pool.second" },
	"move a detached volume": func(f *fleet) { f.spec.Volumes[1].Pool = "pool.second" },
	"attach":                 func(f *fleet) { f.attachToFirst(f.spec.Volumes[1].Address) },
	"attach a new volume": func(f *fleet) {
		f.spec.Volumes = append(f.spec.Volumes, spec.Volume{Address: "volume.new", Name: "new", Size: 512, Pool: "pool.vms"})
		f.attachToFirst("volume.new")
	},
	"detach": (*fleet).detachFirstVolume,
	"remove a volume": func(f *fleet) {
		f.detachFirstVolume()
		f.spec.Removed = []spec.Removed{{From: f.spec.Volumes[0].Address, Destroy: true}}
		f.spec.Volumes = f.spec.Volumes[1:]
	},
	"flavor":    (*fleet).grow,
	"memory":    func(f *fleet) { f.spec.Flavors[0].RAM *= 2 },
	"root disk": func(f *fleet) { f.spec.Flavors[0].Disk *= 2 },
	"pool":      func(f *fleet) { f.spec.Instances[0].Pool = "pool.second" },
	"NICs":      func(f *fleet) { f.setNICs(spec.NIC{Network: "network.lan"}, spec.NIC{Network: "network.lan"}) },
	"rules":     func(f *fleet) { f.secure(443) },
	"rebuild":   (*fleet).newImage,
	"stop or start": func(f *fleet) {
		other := map[spec.Power]spec.Power{spec.Running: spec.Stopped, spec.Stopped: spec.Running}
		f.setPower(other[f.spec.Instances[0].State])
	},
	"shelve": func(f *fleet) { f.setPower(spec.Shelved) },
	"snapshot": func(f *fleet) {
		f.spec.Snapshots = append(f.spec.Snapshots,
			spec.Snapshot{Address: "snapshot.s", Name: "s", Instance: f.spec.Instances[0].Address, AllDisks: true})
	},
	"snapshot a volume": func(f *fleet) {
		f.spec.Snapshots = append(f.spec.Snapshots,
			spec.Snapshot{Address: "snapshot.v", Name: "v", Volume: f.spec.Volumes[0].Address})
	},
	"rename": func(f *fleet) {
		f.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		f.spec.Instances[0].Address = "instance.other[0]"
	},
}

func (f *fleet) attachToFirst(volume spec.Address) {
	f.spec.Instances[0].Attach = append(slices.Clip(f.spec.Instances[0].Attach), spec.Attach{Volume: volume})
}

func (f *fleet) detachFirstVolume() {
	f.spec.Instances[0].Attach = slices.DeleteFunc(slices.Clone(f.spec.Instances[0].Attach),
		func(at spec.Attach) bool { return at.Volume == "volume.data[0]" })
}

func TestDrainCombinesWithEveryEdit(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	sets := [][]string{{"grow a volume", "move a volume", "attach", "attach a new volume", "flavor", "pool", "NICs"}}
	for _, name := range slices.Sorted(maps.Keys(guestEdits)) {
		sets = append(sets, []string{name})
	}
	for _, edits := range sets {
		for _, power := range []spec.Power{spec.Running, spec.Stopped} {
			if power == spec.Stopped && len(edits) == 1 && tier.Samples(t, tier.CI) {
				continue
			}
			for _, shared := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/shared=%t", edits, power, shared), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { drainAndEdit(newFleet(t, 3, shared), power, edits) })
				})
			}
		}
	}
}

func drainAndEdit(f *fleet, power spec.Power, edits []string) {
	f.spec.Pools = append(f.spec.Pools, spec.Pool{
		Address: "pool.second", Name: "second", Type: spec.PoolDir, Path: "/srv/second", Shared: !f.spec.Pools[0].Shared,
	})
	f.startController()
	defer f.kill()
	f.wantInstances(1)
	f.setPower(power)
	f.volumes(1024, 0, 0)
	f.spec.Instances[0].Host = "host.kvm1"
	f.apply()
	f.spec.Instances[0].Host, f.spec.Instances[0].Attach = "", f.spec.Instances[0].Attach[:1]
	f.apply()

	f.setMode(1, spec.ModeDrain)
	for _, name := range edits {
		guestEdits[name](f)
	}
	f.apply()
	f.checkConverged()
	f.checkVolumes()
	if left := f.rec.State().Residents("host.kvm1"); len(left) > 0 {
		f.t.Errorf("%v stay on the drained host", left)
	}
}

func TestGuestsMoveInAFullSharedPool(t *testing.T) {
	for name, leave := range map[string]func(*fleet){"drain": drainFirst, "evacuate": func(f *fleet) { f.killHost(1) }} {
		for _, power := range []spec.Power{spec.Running, spec.Stopped} {
			t.Run(fmt.Sprint(name, "/", power), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 2, true)
					f.startController()
					defer f.kill()
					f.wantInstances(1)
					f.setPower(power)
					f.volumes(1024, 0)
					f.applyOnFirst()
					for _, h := range f.spec.Hosts {
						f.world.SetPoolFull(h.Name, "/srv/vms", true)
					}
					leave(f)
					f.apply()
					if f.checkConverged(); f.only().Host != "host.kvm2" {
						t.Error("the guest has not moved")
					}
				})
			})
		}
	}
}
