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
var guestEdits = map[string]func(*lab){
	"grow a volume":          func(l *lab) { l.spec.Volumes[0].Size *= 2 },
	"grow a detached volume": func(l *lab) { l.spec.Volumes[1].Size *= 2 },
	"move a volume":          func(l *lab) { l.spec.Volumes[0].Pool = "pool.second" },
	"move a detached volume": func(l *lab) { l.spec.Volumes[1].Pool = "pool.second" },
	"attach":                 func(l *lab) { l.attachToFirst(l.spec.Volumes[1].Address) },
	"attach a new volume": func(l *lab) {
		l.spec.Volumes = append(l.spec.Volumes, spec.Volume{Address: "volume.new", Name: "new", Size: 512, Pool: "pool.vms"})
		l.attachToFirst("volume.new")
	},
	"detach": (*lab).detachFirstVolume,
	"remove a volume": func(l *lab) {
		l.detachFirstVolume()
		l.spec.Removed = []spec.Removed{{From: l.spec.Volumes[0].Address, Destroy: true}}
		l.spec.Volumes = l.spec.Volumes[1:]
	},
	"flavor":    (*lab).grow,
	"memory":    func(l *lab) { l.spec.Flavors[0].RAM *= 2 },
	"root disk": func(l *lab) { l.spec.Flavors[0].Disk *= 2 },
	"pool":      func(l *lab) { l.spec.Instances[0].Pool = "pool.second" },
	"NICs":      func(l *lab) { l.setNICs(spec.NIC{Network: "network.lan"}, spec.NIC{Network: "network.lan"}) },
	"rules":     func(l *lab) { l.secure(443) },
	"rebuild":   (*lab).newImage,
	"stop or start": func(l *lab) {
		other := map[spec.Power]spec.Power{spec.Running: spec.Stopped, spec.Stopped: spec.Running}
		l.setPower(other[l.spec.Instances[0].State])
	},
	"shelve": func(l *lab) { l.setPower(spec.Shelved) },
	"snapshot": func(l *lab) {
		l.spec.Snapshots = append(l.spec.Snapshots,
			spec.Snapshot{Address: "snapshot.s", Name: "s", Instance: l.spec.Instances[0].Address, AllDisks: true})
	},
	"snapshot a volume": func(l *lab) {
		l.spec.Snapshots = append(l.spec.Snapshots,
			spec.Snapshot{Address: "snapshot.v", Name: "v", Volume: l.spec.Volumes[0].Address})
	},
	"rename": func(l *lab) {
		l.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		l.spec.Instances[0].Address = "instance.other[0]"
	},
}

func (l *lab) attachToFirst(volume spec.Address) {
	l.spec.Instances[0].Attach = append(slices.Clip(l.spec.Instances[0].Attach), spec.Attach{Volume: volume})
}

func (l *lab) detachFirstVolume() {
	l.spec.Instances[0].Attach = slices.DeleteFunc(slices.Clone(l.spec.Instances[0].Attach),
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
					synctest.Test(t, func(t *testing.T) { drainAndEdit(newLab(t, 3, shared), power, edits) })
				})
			}
		}
	}
}

func drainAndEdit(l *lab, power spec.Power, edits []string) {
	l.spec.Pools = append(l.spec.Pools, spec.Pool{
		Address: "pool.second", Name: "second", Type: spec.PoolDir, Path: "/srv/second", Shared: !l.spec.Pools[0].Shared,
	})
	l.startController()
	defer l.kill()
	l.wantInstances(1)
	l.setPower(power)
	l.volumes(1024, 0, 0)
	l.spec.Instances[0].Host = "host.kvm1"
	l.apply()
	l.spec.Instances[0].Host, l.spec.Instances[0].Attach = "", l.spec.Instances[0].Attach[:1]
	l.apply()

	l.setMode(1, spec.ModeDrain)
	for _, name := range edits {
		guestEdits[name](l)
	}
	l.apply()
	l.checkConverged()
	l.checkVolumes()
	if left := l.rec.State().Residents("host.kvm1"); len(left) > 0 {
		l.t.Errorf("%v stay on the drained host", left)
	}
}

func TestGuestsMoveInAFullSharedPool(t *testing.T) {
	for name, leave := range map[string]func(*lab){"drain": drainFirst, "evacuate": func(l *lab) { l.killHost(1) }} {
		for _, power := range []spec.Power{spec.Running, spec.Stopped} {
			t.Run(fmt.Sprint(name, "/", power), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 2, true)
					l.startController()
					defer l.kill()
					l.wantInstances(1)
					l.setPower(power)
					l.volumes(1024, 0)
					l.applyOnFirst()
					for _, h := range l.spec.Hosts {
						l.world.SetPoolFull(h.Name, "/srv/vms", true)
					}
					leave(l)
					l.apply()
					if l.checkConverged(); l.only().Host != "host.kvm2" {
						t.Error("the guest has not moved")
					}
				})
			})
		}
	}
}
