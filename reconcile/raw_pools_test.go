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

// poolLab has one guest with a volume, which begins on kvm1 in pool.vms.
type poolLab struct {
	*lab
	trouble string
	round   uint32
	data    []sim.Data // what the guest must see
	passed  sync.Map   // the step boundaries at which a controller was killed
	crash   chan chan struct{}
	armed   atomic.Bool
}

// onPools runs a story with a crash at each step boundary, and with lost answers. The kinds are those
// of pool.vms and pool.other.
func onPools(t *testing.T, story func(*poolLab), kinds ...string) {
	for _, trouble := range []string{"crashes", "lost"} {
		t.Run(strings.Join(kinds, "-")+"/"+trouble, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newPoolLab(t, trouble, kinds)
				l.startController()
				defer l.kill()
				l.settle("create")
				l.spec.Instances[0].Host = ""
				story(l)
				l.checkNothingStays()
			})
		})
	}
}

func newPoolLab(t *testing.T, trouble string, kinds []string) *poolLab {
	l := &poolLab{lab: newLab(t, 3, false), trouble: trouble, data: make([]sim.Data, 2), crash: make(chan chan struct{})}
	l.spec.Pools = nil
	for i, kind := range kinds {
		p := typedPools[kind]
		p.Name = []string{"vms", "other"}[i]
		p.Address = spec.NewAddress("pool", p.Name)
		l.spec.Pools = append(l.spec.Pools, p)
	}
	if slices.Contains(kinds, "san") {
		l.spec.Fencing.Leases = "/srv/leases"
	}
	l.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
	l.opts.Blocklist = l.world
	l.opts.Images.(reconcile.Images).Source = disk.Simulated{Size: 1 << 20, VirtualSize: 2 << 20}
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		at := fmt.Sprint(op.ID, step, when)
		if _, known := l.passed.Load(at); !known && l.armed.Swap(false) {
			l.passed.Store(at, true)
			over := make(chan struct{})
			l.crash <- over
			<-over
		}
	}
	l.spec.Flavors[0].Disk = 5 // No size is a whole number of extents.
	l.allowHotResize()
	l.wantInstances(1)
	l.volumes(3, 0)
	l.spec.Instances[0].Host = "host.kvm1"
	return l
}

// settle applies the spec under the lab's trouble, compares the guest's disks, and has it write to them again.
func (l *poolLab) settle(what string, asks ...plan.Ask) {
	l.t.Helper()
	time.Sleep(time.Second)
	if l.trouble == "lost" {
		l.world.Inject(sim.Fault{Kind: sim.Lose, Method: "CreateVolume", Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrUnknown, Method: "CopyVolume", Times: 1})
	}
	l.asks = asks
	l.armed.Store(l.trouble == "crashes")
	for ids := l.approve(); l.crashesDuring(ids); {
		l.armed.Store(true)
		l.startController()
	}
	l.armed.Store(false)
	l.world.ClearFaults("")
	l.apply()
	_ = l.c.Housekeeping(l.t.Context()) // It fails while a host is down.
	l.checkConvergedOnOldDisks()
	if len(l.spec.Instances) > 0 && l.only() != nil && l.only().Rescue == "" {
		if got := l.readAll(); !slices.Equal(got, l.data) {
			l.t.Errorf("it sees %v, want %v", got, l.data)
		}
		l.round++
		if !l.only().Stopped {
			l.data = l.writeAll(l.round)
		}
	}
	if l.t.Failed() {
		l.t.Fatalf("after %s:\n%s", what, l.dump())
	}
}

func (l *poolLab) crashesDuring(ids []string) bool {
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Hour)
	defer cancel()
	settled, c := make(chan error, 1), l.c
	go func() { settled <- c.AwaitOperations(ctx, ids) }()
	select {
	case over := <-l.crash:
		l.stop()
		close(over)
		l.kill()
		return true
	case <-settled:
		return false
	}
}

// checkNothingStays removes everything from the spec. Only the markers of images may outlast their retention.
func (l *poolLab) checkNothingStays() {
	l.wantInstances(0)
	l.volumes(0)
	var discards []plan.Ask
	for _, s := range l.rec.State().Snapshots.All() {
		discards = append(discards, plan.Ask{Action: plan.AskDiscard, Instance: s.Address})
	}
	l.settle("the end", discards...)
	for id, trash := range l.rec.State().Trash.All() {
		if trash.Newer { // It stays until somebody decides.
			_, err := l.c.EmptyTrash(l.t.Context(), planner.PurgeRequest{Trash: []string{id}, Confirmed: "default"})
			l.must(err)
		}
	}
	l.passDays(4)
	for _, d := range l.world.Truth().Disks {
		if !strings.HasSuffix(d.Path, ".ok") && !isMarker(d) {
			l.t.Errorf("%s is left on %q", d.Path, d.Host)
		}
	}
}

func (l *poolLab) become(power spec.Power) {
	l.t.Helper()
	l.setPower(power)
	l.settle(string(power))
}

func askVM(action plan.AskAction) plan.Ask {
	return plan.Ask{Action: action, Instance: "instance.vm"}
}

// loseHost fences the guest's host, and brings it back afterwards.
func (l *poolLab) loseHost(asks ...plan.Ask) {
	l.t.Helper()
	n := slices.IndexFunc(l.spec.Hosts, func(h spec.Host) bool { return h.Address == l.only().Host })
	l.killHost(n + 1)
	time.Sleep(5 * time.Minute)
	// Only `fence -by-hand` frees a pool whose manager has left a change unanswered.
	byHand := planner.FenceRequest{Host: l.only().Host, ByHand: true}
	manager := l.rec.State().ManagerOf(l.only().Pool.Path)
	blocksPool := manager.Host == byHand.Host && manager.Unanswered > 0
	if blocksPool {
		l.must(l.c.Fence(l.t.Context(), byHand))
	}
	l.settle("the loss of its host", asks...)
	if len(asks) == 0 {
		l.passDays(2) // The old config drive waits for its host without an error.
	}
	l.world.SetCondition(l.spec.Hosts[n].Name, sim.Up)
	l.setMode(n+1, spec.ModeActive)
	l.apply()
	if blocksPool {
		l.must(l.c.Unfence(l.t.Context(), byHand))
	}
	l.must(l.c.Housekeeping(l.t.Context()))
}

// extend does what an administrator must do before a disk can grow.
func (l *poolLab) extend(disk int, size spec.MiB) {
	if in := l.only(); !in.Pool.Traits().Grows {
		l.must(l.world.ExtendVolume(l.hostName(in.Host), in.BackedUpDisks()[disk].Path, int64(size)<<20))
	}
}

var poolStories = map[string]func(*poolLab){
	"moves": func(l *poolLab) {
		l.spec.Images = append(l.spec.Images, spec.Image{Address: "image.iso", Name: "iso", Location: "/a.iso",
			Format: spec.FormatISO, Checksum: "sha256:" + strings.Repeat("3", 64)})
		l.spec.Instances[0].CDROMs = []spec.CDROM{{Image: "image.iso"}}
		l.settle("a new drive")
		l.settle("a cold migration", plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		l.settle("a live migration", askVM(plan.AskMigrate))
		if l.spec.Pools[0].Shared {
			before := l.readConfigDrive()
			if l.loseHost(); l.readConfigDrive() != before {
				l.t.Error("the evacuation has changed its config drive")
			}
		}
	},
	"reinstalled host": func(l *poolLab) {
		in, before := l.only(), l.readConfigDrive()
		drive := in.Disks[slices.IndexFunc(in.Disks, in.IsLooseDrive)]
		l.loseDomains()
		l.must(l.openHost(1).DeleteVolume(l.t.Context(), disk.HostPool(in.PoolOf(drive)), path.Base(drive.Path)))
		if l.settle("the loss of its domain and config drive"); l.readConfigDrive() != before {
			l.t.Error("its config drive has changed")
		}
	},
	"kept source": func(l *poolLab) {
		l.requireResizeConfirmation()
		l.settle("an edit")
		root := l.data[0]
		l.settle("a cold migration", plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		if !l.spec.Pools[0].Shared {
			l.data[0] = root
		}
		l.settle("its revert", askVM(plan.AskRevert))
	},
	"exchanges": func(l *poolLab) {
		root := l.data[0]
		l.data[0] = sim.Data{}
		l.settle("a rebuild", askVM(plan.AskRebuild))
		l.data[0] = root
		l.settle("its revert", askVM(plan.AskRevert))
		l.rescue()
		l.settle("a rescue")
		l.become(spec.Running)
		l.become(spec.Shelved)
		l.become(spec.Running)
		blocks := l.spec.Instances
		l.spec.Instances = nil
		l.settle("a termination")
		l.spec.Instances = blocks
		l.settle("an undelete", askVM(plan.AskUndelete))
	},
	"sizes": func(l *poolLab) {
		l.extend(0, 12)
		l.extend(1, 16)
		l.grow()
		l.volumes(16, 0)
		l.spec.Flavors[1].Disk, l.spec.Flavors[1].Swap = 12, 0
		l.settle("a hot resize")
		l.spec.Flavors = append(l.spec.Flavors,
			spec.Flavor{Address: "flavor.slim", Name: "slim", VCPUs: 1, RAM: 512, Disk: 12})
		l.spec.Instances[0].Flavor = "flavor.slim"
		l.requireResizeConfirmation()
		root := l.data[0]
		l.settle("a revertible resize")
		l.data[0] = root
		l.settle("its revert", askVM(plan.AskRevert))
	},
	"backups": func(l *poolLab) {
		l.keepBackups()
		l.settle("a backup", backUp)
		saved := slices.Clone(l.data)
		l.backUpBecause("", "")
		l.data = saved
		l.settle("a restore", restoreLatest)
		l.data = saved
		l.loseHost(restoreLatest)
	},
	"copies": func(l *poolLab) {
		l.spec.Volumes = append(l.spec.Volumes,
			spec.Volume{Address: "volume.made", Name: "made", Size: 7, Pool: "pool.vms", Image: "image.debian"})
		root := l.data[0]
		l.settle("a snapshot", takeGold)
		l.bootGold("pool.vms", root)
		if l.passDays(2); !slices.ContainsFunc(l.world.Truth().Disks, func(d sim.DiskTruth) bool {
			return strings.Contains(d.Path, debianFile) && d.Bytes == 512 // the marker of a complete image
		}) {
			l.t.Error("the image of a guest was retired")
		}
		l.data[0] = root
		l.settle("a restore", restoreGold)
	},
}

var (
	takeGold    = plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "gold"}
	restoreGold = plan.Ask{Action: plan.AskRestore, Instance: "instance.vm[0]", Snapshot: "gold"}
)

func (l *poolLab) readConfigDrive() string {
	in := l.only()
	d := in.Disks[slices.IndexFunc(in.Disks, in.IsLooseDrive)]
	var content strings.Builder
	h := l.world.OpenDirect(l.hostName(in.Host))
	l.must(disk.At(in.Host, in.PoolOf(d), d.Path).Download(l.t.Context(), h, &content, nil))
	return content.String()
}

// bootGold builds a guest from the snapshot, on another host.
func (l *poolLab) bootGold(pool spec.Address, want sim.Data) {
	l.t.Helper()
	in := l.spec.Instances[0]
	in.Address, in.Name, in.Image, in.Pool, in.Host, in.Attach = "instance.copy", "copy", "snapshot.gold", pool,
		"host.kvm2", nil
	in.Flavor = "flavor.roomy"
	l.spec.Flavors = append(l.spec.Flavors, spec.Flavor{Address: in.Flavor, Name: "roomy", VCPUs: 1, RAM: 512, Disk: 9})
	l.spec.Instances = append(l.spec.Instances, in)
	l.settle("a boot from the snapshot")
	made, _ := l.rec.State().Instances.Get("instance.copy")
	if got, err := l.world.ReadDisk("kvm2", made.UUID, 0); err != nil || got != want {
		l.t.Errorf("a guest from the snapshot sees %v, want %v: %v", got, want, err)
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
		onPools(t, func(l *poolLab) {
			gold := l.data[0]
			l.settle("a snapshot", takeGold)
			l.spec.Volumes[0].Pool = "pool.other"
			l.settle("a move of the volume")
			l.become(spec.Shelved)
			l.become(spec.Running)
			l.swapPools()
			l.settle("a move while it runs")
			root := l.data[0]
			l.data[0] = gold
			l.settle("a restore", restoreGold)
			l.become(spec.Stopped)
			l.swapPools()
			l.settle("a move while it is off")
			l.become(spec.Running)
			l.data[0] = root
			l.settle("a revert", revertLatest)
			if got := l.only().Pool.Path; got != l.spec.Pools[0].Path {
				l.t.Errorf("it is recorded in %s", got)
			}
			l.bootGold("pool.other", gold)
		}, strings.Fields(pair)...)
	}
}

// Somebody starts a guest by hand while no controller runs. No volume shows that it has written.
func TestWritesByHandSurviveWithoutWriteTimes(t *testing.T) {
	for _, c := range []struct {
		kind, step string
		change     func(*poolLab)
	}{
		{"lvm", "start", nil},
		{"lvm", "define", func(l *poolLab) { drainFirst(l.lab) }},
		{"rbd", "verify", func(l *poolLab) { l.setPower(spec.Shelved) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "", []string{c.kind})
			l.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
				if step == c.step && l.armed.Swap(false) {
					over := make(chan struct{})
					l.crash <- over
					<-over
				}
			}
			l.startController()
			defer l.kill()
			if l.setPower(spec.Stopped); c.change != nil {
				l.applyOnFirst()
				c.change(l)
			}
			if l.armed.Store(true); !l.crashesDuring(l.approve()) {
				t.Fatalf("there is no step %s", c.step)
			}
			h := l.world.OpenDirect("kvm1")
			l.must(h.StartDomain(t.Context(), l.only().UUID))
			l.data = l.writeAll(1)
			l.must(h.DestroyDomain(t.Context(), l.only().UUID))
			l.startController()
			l.apply()
			l.become(spec.Running)
		})
	}
}

func TestNoSnapshotOfGuestThatIsAheadOfTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "none", []string{"rbd"})
		l.startController()
		defer l.kill()
		l.apply()
		d := l.world.Truth().Domains[0]
		d.Stamp.Generation += 2
		l.must(l.world.OpenDirect(d.Host).SetStamp(t.Context(), d.UUID, *d.Stamp))
		time.Sleep(time.Minute)
		l.spec.Snapshots = []spec.Snapshot{
			{Address: "snapshot.guest", Name: "guest", Instance: l.spec.Instances[0].Address},
			{Address: "snapshot.volume", Name: "volume", Volume: l.spec.Volumes[0].Address},
		}
		if p := l.plan(); len(p.Operations) > 0 || len(p.Errors) == 0 {
			t.Errorf("the plan: %+v", p)
		}
	})
}

func TestDeadHostLeaksNoLogicalVolume(t *testing.T) {
	for _, host := range []int{1, 2} { // The first dies in a create, and the second as the target of a migration.
		synctest.Test(t, func(t *testing.T) {
			l, name := newPoolLab(t, "none", []string{"lvm"}), fmt.Sprint("kvm", host)
			l.startController()
			defer l.kill()
			if vm := &l.spec.Instances[0]; host == 1 {
				l.spec.Volumes, vm.Attach, vm.Host = nil, nil, "" // Another host would have room.
				l.must(l.world.Do("delay kvm1 CopyVolume 1m"))
			} else {
				l.apply()
				vm.Host = "host.kvm2"
				l.must(l.world.Do("stick kvm1"))
			}
			l.approve()
			time.Sleep(20 * time.Second)
			l.world.SetCondition(name, sim.Down)
			time.Sleep(10 * time.Minute)
			l.must(l.c.Fence(t.Context(), planner.FenceRequest{Host: spec.NewAddress("host", name), ByHand: true}))
			time.Sleep(10 * time.Minute)
			left := 0
			for _, d := range l.world.Truth().Disks {
				if d.Host != name || !strings.HasPrefix(d.Path, "/dev/") || !strings.HasSuffix(d.Path, ".img") {
					continue
				}
				if left++; !l.rec.State().HasInTrash(spec.NewAddress("host", name), state.Pool{Path: "/dev/local"}, d.Path) {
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
			l := newPoolLab(t, "none", []string{kind})
			l.startController()
			defer l.kill()
			vm := &l.spec.Instances[0]
			l.spec.Volumes, vm.Attach = nil, nil
			l.apply()
			vm.State = spec.Shelved
			l.apply()
			vm.State, vm.Host = spec.Running, "host.kvm3"
			l.must(l.world.Do("delay kvm3 UploadVolume 1m"))
			l.approve()
			time.Sleep(20 * time.Second)
			l.world.SetCondition("kvm3", sim.Down)
			time.Sleep(10 * time.Minute)
			l.must(l.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm3", ByHand: true}))
			time.Sleep(10 * time.Minute)
			left := 0
			for _, d := range l.world.Truth().Disks {
				if d.Host != "kvm3" || !strings.Contains(d.Name, "-root-") {
					continue
				}
				if left++; !l.rec.State().HasInTrash("host.kvm3", state.Pool{Path: path.Dir(d.Path)}, d.Path) {
					t.Errorf("%s is not in the trash\n%s", d.Path, l.dump())
				}
			}
			vm.Host = "host.kvm1"
			if l.apply(); left != 1 || l.runningTotal() != 1 {
				t.Errorf("%s: %d copies are left, and %d guests run\n%s", kind, left, l.runningTotal(), l.dump())
			}
		})
	}
}

func TestDeadHostLeaksNoReplacement(t *testing.T) {
	for name, change := range map[string]func(*poolLab){
		"rebuild": func(l *poolLab) { l.asks = []plan.Ask{askVM(plan.AskRebuild)} },
		"rescue":  func(l *poolLab) { l.rescue() },
		"restore": func(l *poolLab) {
			l.settle("a snapshot",
				plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "s", AllDisks: true})
			l.asks = []plan.Ask{{Action: plan.AskRestore, Instance: "instance.vm[0]", Snapshot: "snapshot.s"}}
		},
		"another pool": func(l *poolLab) { l.spec.Volumes[0].Pool = "pool.other" },
		"another pool for a detached volume": func(l *poolLab) {
			l.spec.Instances[0].Attach = nil
			l.apply()
			l.spec.Volumes[0].Pool = "pool.other"
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "none", []string{"lvm", "own"})
			l.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
				if step == "switch" {
					l.world.SetCondition("kvm1", sim.Down)
				}
			}
			l.startController()
			defer l.kill()
			l.apply()
			change(l)
			old := map[string]bool{}
			for _, d := range l.world.Truth().Disks {
				old[d.Path] = true
			}
			l.must(l.world.Do("delay kvm1 CopyVolume 1m"))
			l.approve()
			time.Sleep(20 * time.Second)
			l.world.SetCondition("kvm1", sim.Down)
			l.must(l.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
			time.Sleep(10 * time.Minute)
			left := 0
			for _, d := range l.world.Truth().Disks {
				isTrash := l.rec.State().HasInTrash("host.kvm1", state.Pool{Path: path.Dir(d.Path)}, d.Path)
				if isTrash {
					left++
				}
				if isTrash == old[d.Path] && !strings.HasPrefix(d.Name, "np-image") {
					t.Errorf("%s: %s is in the trash: %t\n%s", name, d.Path, isTrash, l.dump())
				}
			}
			if left == 0 {
				t.Errorf("%s has left nothing\n%s", name, l.dump())
			}
		})
	}
}

// If the host never comes back, the copy is all that is left of the disk.
func TestCompleteCopyOutlivesDeadHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "none", []string{"lvm", "nfs"})
		l.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
			if step == "switch" {
				l.world.SetCondition("kvm1", sim.Down)
			}
		}
		l.startController()
		defer l.kill()
		l.apply()
		l.spec.Volumes[0].Pool = "pool.other"
		l.approve()
		time.Sleep(time.Minute)
		l.must(l.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		time.Sleep(10 * time.Minute)
		st := l.rec.State()
		if len(st.Running()) > 0 || st.Trash.Len() != 1 {
			t.Fatalf("the move goes on, or the trash has more or less than its copy\n%s", l.dump())
		}
		for _, trash := range st.Trash.All() {
			if trash.Over(time.Now().AddDate(100, 0, 0)) || trash.Instance != l.spec.Volumes[0].Address {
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
				l := newPoolLab(t, "none", []string{"san"})
				l.spec.Flavors[0].Ephemeral, l.spec.Flavors[0].Swap = 5, 5
				l.startController()
				defer func() { l.kill() }()
				l.volumes(0)
				guest := l.spec.Instances
				l.spec.Instances = nil
				l.apply()
				archives := map[string]state.State{"before the approval": l.rec.State()}
				l.spec.Instances = guest
				l.must(l.world.Do("delay kvm1 CopyVolume 1m"))
				l.approve()
				archives["after the approval"] = l.rec.State()
				time.Sleep(20 * time.Second)
				archives["during the create"] = l.rec.State()
				time.Sleep(10 * time.Minute)
				l.apply()
				first := l.only()

				l.spec.Instances = nil
				l.apply()
				l.passDays(4)
				if old, ok := archives[saved]; ok {
					l.kill()
					l.restore(old)
				} else {
					l.loseRecord()
				}
				time.Sleep(time.Hour)
				l.takeover()
				l.spec.Instances = guest
				l.apply()
				for _, d := range l.only().Disks {
					if slices.ContainsFunc(first.Disks, func(old state.Disk) bool { return old.Path == d.Path }) {
						t.Errorf("both guests got %s", d.Path)
					}
				}
				if found := l.world.Truth().Violations; len(found) > 0 {
					t.Errorf("%+v", found)
				}
			})
		})
	}
}
