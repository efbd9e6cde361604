package reconcile_test

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// typedPools has a pool of each kind, by name.
var typedPools = map[string]spec.Pool{
	"own": {Type: spec.PoolDir, Path: state.DefaultPool},
	"nfs": {Type: spec.PoolDir, Path: "/srv/nfs", Shared: true},
	"lvm": {Type: spec.PoolLogical, Path: "/dev/local"},
	"san": {Type: spec.PoolLogical, Path: "/dev/san", Shared: true},
	"rbd": {Type: spec.PoolRBD, Path: "rbd:vms", Shared: true,
		Ceph: &spec.Ceph{Monitors: []string{"mon"}, User: "np", Key: spec.Secret{HMAC: []byte("k"), Sealed: []byte("k")}}},
}

// poolFleet has one guest with a volume, which begins on kvm1 in pool.vms.
type poolFleet struct {
	*fleet
	trouble string
	round   uint32
	data    []sim.Data // what the guest must see
	passed  sync.Map   // the step boundaries at which a controller was killed
	crash   chan chan struct{}
	armed   atomic.Bool
}

// onPools runs a story with a crash at each step boundary, and with lost answers. The kinds are those
// of pool.vms and pool.other.
func onPools(t *testing.T, story func(*poolFleet), kinds ...string) {
	for _, trouble := range []string{"crashes", "lost"} {
		t.Run(strings.Join(kinds, "-")+"/"+trouble, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newPoolFleet(t, trouble, kinds)
				f.startController()
				defer f.kill()
				f.settle("create")
				f.spec.Instances[0].Host = ""
				story(f)
				f.checkNothingStays()
			})
		})
	}
}

func newPoolFleet(t *testing.T, trouble string, kinds []string) *poolFleet {
	f := &poolFleet{fleet: newFleet(t, 3, false), trouble: trouble, data: make([]sim.Data, 2), crash: make(chan chan struct{})}
	f.spec.Pools = nil
	for i, kind := range kinds {
		p := typedPools[kind]
		p.Name = []string{"vms", "other"}[i]
		p.Address = spec.NewAddress("pool", p.Name)
		f.spec.Pools = append(f.spec.Pools, p)
	}
	if slices.Contains(kinds, "san") {
		f.spec.Fencing.Leases = "/srv/leases"
	}
	f.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
	f.opts.Blocklist = f.world
	f.opts.Images.(reconcile.Images).Source = disk.Simulated{Size: 1 << 20, VirtualSize: 2 << 20}
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		at := fmt.Sprint(op.ID, step, when)
		if _, known := f.passed.Load(at); !known && f.armed.Swap(false) {
			f.passed.Store(at, true)
			over := make(chan struct{})
			f.crash <- over
			<-over
		}
	}
	f.spec.Flavors[0].Disk = 5 // No size is a whole number of extents.
	f.allowHotResize()
	f.wantInstances(1)
	f.volumes(3, 0)
	f.spec.Instances[0].Host = "host.kvm1"
	return f
}

// settle applies the spec under the fleet's trouble, compares the guest's disks, and has it write to them again.
func (f *poolFleet) settle(what string, asks ...plan.Ask) {
	f.t.Helper()
	time.Sleep(time.Second)
	if f.trouble == "lost" {
		f.world.Inject(sim.Fault{Kind: sim.Lose, Method: "CreateVolume", Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrUnknown, Method: "CopyVolume", Times: 1})
	}
	f.asks = asks
	f.armed.Store(f.trouble == "crashes")
	for ids := f.approve(); f.crashesDuring(ids); {
		f.armed.Store(true)
		f.startController()
	}
	f.armed.Store(false)
	f.world.ClearFaults("")
	f.apply()
	_ = f.c.Housekeeping(f.t.Context()) // It fails while a host is down.
	f.checkConvergedOnOldDisks()
	if len(f.spec.Instances) > 0 && f.only() != nil && f.only().Rescue == "" {
		if got := f.readAll(); !slices.Equal(got, f.data) {
			f.t.Errorf("it sees %v, want %v", got, f.data)
		}
		f.round++
		if !f.only().Stopped {
			f.data = f.writeAll(f.round)
		}
	}
	if f.t.Failed() {
		f.t.Fatalf("after %s:\n%s", what, f.dump())
	}
}

func (f *poolFleet) crashesDuring(ids []string) bool {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Hour)
	defer cancel()
	settled, c := make(chan error, 1), f.c
	go func() { settled <- c.AwaitOperations(ctx, ids) }()
	select {
	case over := <-f.crash:
		f.stop()
		close(over)
		f.kill()
		return true
	case <-settled:
		return false
	}
}

// checkNothingStays removes everything from the spec. Only the markers of images may outlast their retention.
func (f *poolFleet) checkNothingStays() {
	f.wantInstances(0)
	f.volumes(0)
	var discards []plan.Ask
	for _, s := range f.rec.State().Snapshots.All() {
		discards = append(discards, plan.Ask{Action: plan.AskDiscard, Instance: s.Address})
	}
	f.settle("the end", discards...)
	for id, trash := range f.rec.State().Trash.All() {
		if trash.Newer { // It stays until somebody decides.
			_, err := f.c.EmptyTrash(f.t.Context(), planner.PurgeRequest{Trash: []string{id}, Confirmed: "default"})
			f.must(err)
		}
	}
	f.passDays(4)
	for _, d := range f.world.Truth().Disks {
		if !strings.HasSuffix(d.Path, ".ok") && !isMarker(d) {
			f.t.Errorf("%s is left on %q", d.Path, d.Host)
		}
	}
}

func (f *poolFleet) become(power spec.Power) {
	f.t.Helper()
	f.setPower(power)
	f.settle(string(power))
}

func askVM(action plan.AskAction) plan.Ask {
	return plan.Ask{Action: action, Instance: "instance.vm"}
}

// loseHost fences the guest's host, and brings it back afterwards.
func (f *poolFleet) loseHost(asks ...plan.Ask) {
	f.t.Helper()
	n := slices.IndexFunc(f.spec.Hosts, func(h spec.Host) bool { return h.Address == f.only().Host })
	f.killHost(n + 1)
	time.Sleep(5 * time.Minute)
	// Only `fence -by-hand` frees a pool whose manager has left a change unanswered.
	byHand := planner.FenceRequest{Host: f.only().Host, ByHand: true}
	manager := f.rec.State().ManagerOf(f.only().Pool.Path)
	blocksPool := manager.Host == byHand.Host && manager.Unanswered > 0
	if blocksPool {
		f.must(f.c.Fence(f.t.Context(), byHand))
	}
	f.settle("the loss of its host", asks...)
	if len(asks) == 0 {
		f.passDays(2) // The old config drive waits for its host without an error.
	}
	f.world.SetCondition(f.spec.Hosts[n].Name, sim.Up)
	f.setMode(n+1, spec.ModeActive)
	f.apply()
	if blocksPool {
		f.must(f.c.Unfence(f.t.Context(), byHand))
	}
	f.must(f.c.Housekeeping(f.t.Context()))
}

// extend does what an administrator must do before a disk can grow.
func (f *poolFleet) extend(disk int, size spec.MiB) {
	if in := f.only(); !in.Pool.Traits().Grows {
		f.must(f.world.ExtendVolume(f.hostName(in.Host), in.BackedUpDisks()[disk].Path, int64(size)<<20))
	}
}

var poolStories = map[string]func(*poolFleet){
	"moves": func(f *poolFleet) {
		f.spec.Images = append(f.spec.Images, spec.Image{Address: "image.iso", Name: "iso", Location: "/a.iso",
			Format: spec.FormatISO, Checksum: "sha256:" + strings.Repeat("3", 64)})
		f.spec.Instances[0].CDROMs = []spec.CDROM{{Image: "image.iso"}}
		f.settle("a new drive")
		f.settle("a cold migration", plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		f.settle("a live migration", askVM(plan.AskMigrate))
		if f.spec.Pools[0].Shared {
			before := f.readConfigDrive()
			if f.loseHost(); f.readConfigDrive() != before {
				f.t.Error("the evacuation has changed its config drive")
			}
		}
	},
	"reinstalled host": func(f *poolFleet) {
		in, before := f.only(), f.readConfigDrive()
		drive := in.Disks[slices.IndexFunc(in.Disks, in.IsLooseDrive)]
		f.loseDomains()
		f.must(f.openHost(1).DeleteVolume(f.t.Context(), disk.HostPool(in.PoolOf(drive)), path.Base(drive.Path)))
		if f.settle("the loss of its domain and config drive"); f.readConfigDrive() != before {
			f.t.Error("its config drive has changed")
		}
	},
	"kept source": func(f *poolFleet) {
		f.requireResizeConfirmation()
		f.settle("an edit")
		root := f.data[0]
		f.settle("a cold migration", plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		if !f.spec.Pools[0].Shared {
			f.data[0] = root
		}
		f.settle("its revert", askVM(plan.AskRevert))
	},
	"exchanges": func(f *poolFleet) {
		root := f.data[0]
		f.data[0] = sim.Data{}
		f.settle("a rebuild", askVM(plan.AskRebuild))
		f.data[0] = root
		f.settle("its revert", askVM(plan.AskRevert))
		f.rescue()
		f.settle("a rescue")
		f.become(spec.Running)
		f.become(spec.Shelved)
		f.become(spec.Running)
		blocks := f.spec.Instances
		f.spec.Instances = nil
		f.settle("a termination")
		f.spec.Instances = blocks
		f.settle("an undelete", askVM(plan.AskUndelete))
	},
	"sizes": func(f *poolFleet) {
		f.extend(0, 12)
		f.extend(1, 16)
		f.grow()
		f.volumes(16, 0)
		f.spec.Flavors[1].Disk, f.spec.Flavors[1].Swap = 12, 0
		f.settle("a hot resize")
		f.spec.Flavors = append(f.spec.Flavors,
			spec.Flavor{Address: "flavor.slim", Name: "slim", VCPUs: 1, RAM: 512, Disk: 12})
		f.spec.Instances[0].Flavor = "flavor.slim"
		f.requireResizeConfirmation()
		root := f.data[0]
		f.settle("a revertible resize")
		f.data[0] = root
		f.settle("its revert", askVM(plan.AskRevert))
	},
	"backups": func(f *poolFleet) {
		f.keepBackups()
		f.settle("a backup", backUp)
		saved := slices.Clone(f.data)
		f.backUpBecause("", "")
		f.data = saved
		f.settle("a restore", restoreLatest)
		f.data = saved
		f.loseHost(restoreLatest)
	},
	"copies": func(f *poolFleet) {
		f.spec.Volumes = append(f.spec.Volumes,
			spec.Volume{Address: "volume.made", Name: "made", Size: 7, Pool: "pool.vms", Image: "image.debian"})
		root := f.data[0]
		f.settle("a snapshot", takeGold)
		f.bootGold("pool.vms", root)
		if f.passDays(2); !slices.ContainsFunc(f.world.Truth().Disks, func(d sim.DiskTruth) bool {
			return strings.Contains(d.Path, debianFile) && d.Bytes == 512 // the marker of a complete image
		}) {
			f.t.Error("the image of a guest was retired")
		}
		f.data[0] = root
		f.settle("a restore", restoreGold)
	},
}

var (
	takeGold    = plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "gold"}
	restoreGold = plan.Ask{Action: plan.AskRestore, Instance: "instance.vm[0]", Snapshot: "gold"}
)

func (f *poolFleet) readConfigDrive() string {
	in := f.only()
	d := in.Disks[slices.IndexFunc(in.Disks, in.IsLooseDrive)]
	var content strings.Builder
	h := f.world.OpenDirect(f.hostName(in.Host))
	f.must(disk.At(in.Host, in.PoolOf(d), d.Path).Download(f.t.Context(), h, &content, nil))
	return content.String()
}

// bootGold builds a guest from the snapshot, on another host.
func (f *poolFleet) bootGold(pool spec.Address, want sim.Data) {
	f.t.Helper()
	in := f.spec.Instances[0]
	in.Address, in.Name, in.Image, in.Pool, in.Host, in.Attach = "instance.copy", "copy", "snapshot.gold", pool,
		"host.kvm2", nil
	in.Flavor = "flavor.roomy"
	f.spec.Flavors = append(f.spec.Flavors, spec.Flavor{Address: in.Flavor, Name: "roomy", VCPUs: 1, RAM: 512, Disk: 9})
	f.spec.Instances = append(f.spec.Instances, in)
	f.settle("a boot from the snapshot")
	made, _ := f.rec.State().Instances.Get("instance.copy")
	if got, err := f.world.ReadDisk("kvm2", made.UUID, 0); err != nil || got != want {
		f.t.Errorf("a guest from the snapshot sees %v, want %v: %v", got, want, err)
	}
}

//tier:race all
func TestOperationsOnEachTypeOfPool(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, story := range poolStories {
		t.Run(name, func(t *testing.T) {
			for _, kind := range []string{"rbd", "lvm", "san"} {
				onPools(t, story, kind)
			}
		})
	}
}

// The guest and its volume change places, so each pair of pools is crossed in both directions.
func TestDisksChangeTheirTypeOfPool(t *testing.T) {
	for _, pair := range []string{"own rbd", "rbd nfs", "own lvm", "lvm own", "lvm nfs", "lvm rbd", "rbd san"} {
		onPools(t, func(f *poolFleet) {
			gold := f.data[0]
			f.settle("a snapshot", takeGold)
			f.spec.Volumes[0].Pool = "pool.other"
			f.settle("a move of the volume")
			f.become(spec.Shelved)
			f.become(spec.Running)
			f.swapPools()
			f.settle("a move while it runs")
			root := f.data[0]
			f.data[0] = gold
			f.settle("a restore", restoreGold)
			f.become(spec.Stopped)
			f.swapPools()
			f.settle("a move while it is off")
			f.become(spec.Running)
			f.data[0] = root
			f.settle("a revert", revertLatest)
			if got := f.only().Pool.Path; got != f.spec.Pools[0].Path {
				f.t.Errorf("it is recorded in %s", got)
			}
			f.bootGold("pool.other", gold)
		}, strings.Fields(pair)...)
	}
}

// Somebody starts a guest by hand while no controller runs. No volume shows that it has written.
func TestWritesByHandSurviveWithoutWriteTimes(t *testing.T) {
	for _, c := range []struct {
		kind, step string
		change     func(*poolFleet)
	}{
		{"lvm", "start", nil},
		{"lvm", "define", func(f *poolFleet) { drainFirst(f.fleet) }},
		{"rbd", "verify", func(f *poolFleet) { f.setPower(spec.Shelved) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "", []string{c.kind})
			f.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
				if step == c.step && f.armed.Swap(false) {
					over := make(chan struct{})
					f.crash <- over
					<-over
				}
			}
			f.startController()
			defer f.kill()
			if f.setPower(spec.Stopped); c.change != nil {
				f.applyOnFirst()
				c.change(f)
			}
			if f.armed.Store(true); !f.crashesDuring(f.approve()) {
				t.Fatalf("there is no step %s", c.step)
			}
			h := f.world.OpenDirect("kvm1")
			f.must(h.StartDomain(t.Context(), f.only().UUID))
			f.data = f.writeAll(1)
			f.must(h.DestroyDomain(t.Context(), f.only().UUID))
			f.startController()
			f.apply()
			f.become(spec.Running)
		})
	}
}

func TestNoSnapshotOfGuestThatIsAheadOfTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "none", []string{"rbd"})
		f.startController()
		defer f.kill()
		f.apply()
		d := f.world.Truth().Domains[0]
		d.Stamp.Generation += 2
		f.must(f.world.OpenDirect(d.Host).SetStamp(t.Context(), d.UUID, *d.Stamp))
		time.Sleep(time.Minute)
		f.spec.Snapshots = []spec.Snapshot{
			{Address: "snapshot.guest", Name: "guest", Instance: f.spec.Instances[0].Address},
			{Address: "snapshot.volume", Name: "volume", Volume: f.spec.Volumes[0].Address},
		}
		if p := f.plan(); len(p.Operations) > 0 || len(p.Errors) == 0 {
			t.Errorf("the plan: %+v", p)
		}
	})
}

func TestDeadHostLeaksNoLogicalVolume(t *testing.T) {
	for _, host := range []int{1, 2} { // The first dies in a create, and the second as the target of a migration.
		synctest.Test(t, func(t *testing.T) {
			f, name := newPoolFleet(t, "none", []string{"lvm"}), fmt.Sprint("kvm", host)
			f.startController()
			defer f.kill()
			if vm := &f.spec.Instances[0]; host == 1 {
				f.spec.Volumes, vm.Attach, vm.Host = nil, nil, "" // Another host would have room.
				f.must(f.world.Do("delay kvm1 CopyVolume 1m"))
			} else {
				f.apply()
				vm.Host = "host.kvm2"
				f.must(f.world.Do("stick kvm1"))
			}
			f.approve()
			time.Sleep(20 * time.Second)
			f.world.SetCondition(name, sim.Down)
			time.Sleep(10 * time.Minute)
			f.must(f.c.Fence(t.Context(), planner.FenceRequest{Host: spec.NewAddress("host", name), ByHand: true}))
			time.Sleep(10 * time.Minute)
			left := 0
			for _, d := range f.world.Truth().Disks {
				if d.Host != name || !strings.HasPrefix(d.Path, "/dev/") || !strings.HasSuffix(d.Path, ".img") {
					continue
				}
				if left++; !f.rec.State().HasInTrash(spec.NewAddress("host", name), state.Pool{Path: "/dev/local"}, d.Path) {
					t.Errorf("%s on %s is not in the trash", d.Path, name)
				}
			}
			if left != host {
				t.Errorf("%s has %d logical volumes, want %d", name, left, host)
			}
		})
	}
}

func TestUnshelveOnDeadHostLeaksNoCopy(t *testing.T) {
	for _, kind := range []string{"own", "lvm"} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "none", []string{kind})
			f.startController()
			defer f.kill()
			vm := &f.spec.Instances[0]
			f.spec.Volumes, vm.Attach = nil, nil
			f.apply()
			vm.State = spec.Shelved
			f.apply()
			vm.State, vm.Host = spec.Running, "host.kvm3"
			f.must(f.world.Do("delay kvm3 UploadVolume 1m"))
			f.approve()
			time.Sleep(20 * time.Second)
			f.world.SetCondition("kvm3", sim.Down)
			time.Sleep(10 * time.Minute)
			f.must(f.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm3", ByHand: true}))
			time.Sleep(10 * time.Minute)
			left := 0
			for _, d := range f.world.Truth().Disks {
				if d.Host != "kvm3" || !strings.Contains(d.Name, "-root-") {
					continue
				}
				if left++; !f.rec.State().HasInTrash("host.kvm3", state.Pool{Path: path.Dir(d.Path)}, d.Path) {
					t.Errorf("%s is not in the trash\n%s", d.Path, f.dump())
				}
			}
			vm.Host = "host.kvm1"
			if f.apply(); left != 1 || f.runningTotal() != 1 {
				t.Errorf("%s: %d copies are left, and %d guests run\n%s", kind, left, f.runningTotal(), f.dump())
			}
		})
	}
}

func TestDeadHostLeaksNoReplacement(t *testing.T) {
	for name, change := range map[string]func(*poolFleet){
		"rebuild": func(f *poolFleet) { f.asks = []plan.Ask{askVM(plan.AskRebuild)} },
		"rescue":  func(f *poolFleet) { f.rescue() },
		"restore": func(f *poolFleet) {
			f.settle("a snapshot",
				plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "s", AllDisks: true})
			f.asks = []plan.Ask{{Action: plan.AskRestore, Instance: "instance.vm[0]", Snapshot: "snapshot.s"}}
		},
		"another pool": func(f *poolFleet) { f.spec.Volumes[0].Pool = "pool.other" },
		"another pool for a detached volume": func(f *poolFleet) {
			f.spec.Instances[0].Attach = nil
			f.apply()
			f.spec.Volumes[0].Pool = "pool.other"
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "none", []string{"lvm", "own"})
			f.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
				if step == "switch" {
					f.world.SetCondition("kvm1", sim.Down)
				}
			}
			f.startController()
			defer f.kill()
			f.apply()
			change(f)
			old := map[string]bool{}
			for _, d := range f.world.Truth().Disks {
				old[d.Path] = true
			}
			f.must(f.world.Do("delay kvm1 CopyVolume 1m"))
			f.approve()
			time.Sleep(20 * time.Second)
			f.world.SetCondition("kvm1", sim.Down)
			f.must(f.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
			time.Sleep(10 * time.Minute)
			left := 0
			for _, d := range f.world.Truth().Disks {
				isTrash := f.rec.State().HasInTrash("host.kvm1", state.Pool{Path: path.Dir(d.Path)}, d.Path)
				if isTrash {
					left++
				}
				if isTrash == old[d.Path] && !strings.HasPrefix(d.Name, "np-image") {
					t.Errorf("%s: %s is in the trash: %t\n%s", name, d.Path, isTrash, f.dump())
				}
			}
			if left == 0 {
				t.Errorf("%s has left nothing\n%s", name, f.dump())
			}
		})
	}
}

// If the host never comes back, the copy is all that is left of the disk.
func TestCompleteCopyOutlivesDeadHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "none", []string{"lvm", "nfs"})
		f.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
			if step == "switch" {
				f.world.SetCondition("kvm1", sim.Down)
			}
		}
		f.startController()
		defer f.kill()
		f.apply()
		f.spec.Volumes[0].Pool = "pool.other"
		f.approve()
		time.Sleep(time.Minute)
		f.must(f.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		time.Sleep(10 * time.Minute)
		st := f.rec.State()
		if len(st.Running()) > 0 || st.Trash.Len() != 1 {
			t.Fatalf("the move goes on, or the trash has more or less than its copy\n%s", f.dump())
		}
		for _, trash := range st.Trash.All() {
			if trash.Over(time.Now().AddDate(100, 0, 0)) || trash.Instance != f.spec.Volumes[0].Address {
				t.Errorf("the copy expires, or isn't listed under its volume: %+v", trash)
			}
		}
	})
}

// TestLogicalVolumeNeverGetsAnEarlierName: a record that has forgotten a guest gives its UUID to the next one at that
// address. Other hosts may still map the names of the first guest's logical volumes to the old extents.
func TestLogicalVolumeNeverGetsAnEarlierName(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, saved := range []string{"before the approval", "after the approval", "during the create", "never"} {
		t.Run(saved, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPoolFleet(t, "none", []string{"san"})
				f.spec.Flavors[0].Ephemeral, f.spec.Flavors[0].Swap = 5, 5
				f.startController()
				defer func() { f.kill() }()
				f.volumes(0)
				guest := f.spec.Instances
				f.spec.Instances = nil
				f.apply()
				archives := map[string]state.State{"before the approval": f.rec.State()}
				f.spec.Instances = guest
				f.must(f.world.Do("delay kvm1 CopyVolume 1m"))
				f.approve()
				archives["after the approval"] = f.rec.State()
				time.Sleep(20 * time.Second)
				archives["during the create"] = f.rec.State()
				time.Sleep(10 * time.Minute)
				f.apply()
				first := f.only()

				f.spec.Instances = nil
				f.apply()
				f.passDays(4)
				if old, ok := archives[saved]; ok {
					f.kill()
					f.restore(old)
				} else {
					f.loseRecord()
				}
				time.Sleep(time.Hour)
				f.takeover()
				f.spec.Instances = guest
				f.apply()
				for _, d := range f.only().Disks {
					if slices.ContainsFunc(first.Disks, func(old state.Disk) bool { return old.Path == d.Path }) {
						t.Errorf("both guests got %s", d.Path)
					}
				}
				if found := f.world.Truth().Violations; len(found) > 0 {
					t.Errorf("%+v", found)
				}
			})
		})
	}
}
