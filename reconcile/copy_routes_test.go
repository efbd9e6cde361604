package reconcile_test

import (
	"flag"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var updateRoutes = flag.Bool("update", false, "rewrite "+routesFile)

const routesFile = "testdata/copy_routes.golden"

// routePools has the pools that a story can name.
var routePools = map[string]spec.Pool{
	"dir": typedPools["own"], "dir2": {Type: spec.PoolDir, Path: "/srv/other"},
	"nfs": typedPools["nfs"], "lvm": typedPools["lvm"], "ceph": typedPools["rbd"],
}

// routeStories lists the cases of TestCopyRoutes. A story names the guest's pool and perhaps another pool, and then the
// routeSteps to take. The step in brackets is recorded. "a|b" stands for one story with a and one with b.
var routeStories = []string{
	// Cold migrations.
	"dir: guest|flat qcow2|full raw|backing chain|guest with ISO|guest with volume, stop, [go to kvm2]",
	"dir: guest|backing chain|guest with ISO, stop, no route, [go to kvm2]",
	"lvm: guest|guest with volume, stop, [go to kvm2]",
	"dir: guest, [migrate cold]",

	// Moves between pools.
	"dir dir2|dir nfs|dir ceph|dir lvm: guest|flat qcow2|full raw|sparse raw|backing chain, stop, [change pool]",
	"nfs dir|ceph dir|lvm dir|lvm ceph|ceph lvm: guest, stop, [change pool]",
	"nfs dir: flat qcow2|full raw|sparse raw, stop, [change pool]",
	"dir dir2|dir lvm|lvm dir: guest, stop, [change pool and host]",
	"dir dir2|dir nfs|nfs dir|dir ceph|ceph dir: guest with volume, detach, [change volume's pool]",
	"dir lvm|lvm dir|lvm ceph|ceph lvm: guest with volume, detach, [change volume's pool]",
	"dir|lvm: guest with volume, detach, second guest, [attach on kvm2]",
	"dir: guest with volume, detach, second guest, no route, [attach on kvm2]",
	"dir lvm|lvm dir: guest with volume, detach, second guest, [attach on kvm2 in other pool]",

	// Shelving. The replica of a local image is on kvm2.
	"dir|nfs|lvm|ceph: guest, [shelve], unshelve",
	"dir: guest, no route, [shelve], unshelve on kvm2",
	"dir|lvm: guest, shelve, [remove kvm1], unshelve on kvm3",
	"dir|lvm: guest, shelve, [unshelve]|[unshelve on kvm2]|[unshelve on kvm3]",
	"nfs|ceph: guest, shelve, [unshelve on kvm3]",
	"dir dir2|dir lvm|ceph dir: guest, shelve, [unshelve in other pool]",

	// Reverts.
	"dir dir2|dir nfs|dir ceph|lvm dir: guest, rebuild, change pool, [revert]",
	"dir|lvm: guest, rebuild, go to kvm2, [revert]",
	"dir dir2: guest, snapshot, restore snapshot, change pool|go to kvm2, [revert]",

	// Snapshots, and what is made from them.
	"dir|lvm|ceph: guest, [snapshot], restore snapshot",
	"dir|nfs|lvm|ceph: guest with volume, detach, [snapshot volume], volume from snapshot",
	"dir dir2|dir nfs|dir ceph|dir lvm|ceph dir|lvm dir: guest with volume, snapshot volume, [volume from snapshot]",
	"dir|dir lvm: guest with volume, snapshot volume, second guest, [volume from snapshot on kvm2]",
	"dir|nfs|ceph|dir lvm|dir ceph|ceph dir: guest, snapshot, [guest from snapshot on kvm2]",
	"dir|nfs|lvm|ceph: guest, snapshot, [restore snapshot]",
	"dir|lvm: guest, snapshot, [move snapshot], restore snapshot",
	"dir|lvm: guest, snapshot, move snapshot, [restore snapshot]",
	"dir: guest, snapshot, move snapshot, no route, [restore snapshot]",
	"dir dir2|dir ceph|dir lvm|ceph dir|lvm dir: guest, snapshot, [change pool], restore snapshot",

	// Backups. The second one is incremental, if the pool allows that.
	"dir: guest, backups in pool, [back up], restore backup",
	"dir: guest, backups in folder|backups in pool|encrypted backups in pool, back up, [restore backup]",
	"dir: guest, backups in folder|backups in pool|encrypted backups in pool, back up, back up, [restore backup]",
	"dir: guest, backups in pool|encrypted backups in pool, back up, back up, go to kvm2, [restore backup]",
	"dir: guest, backups in pool, back up, go to kvm2, [restore backup]",
	"dir: guest, backups in pool, back up, back up, go to kvm2, no route, [restore backup]",
	"lvm dir|ceph dir: guest, backups in folder|backups in pool, back up, back up, [restore backup]",
	"lvm dir|ceph dir|dir nfs: guest, backups in pool, back up, back up, go to kvm2, [restore backup]",
	"dir|lvm: guest, backups in folder, back up, no LoadCopies, [restore backup]",
	"dir|lvm: guest, backups in folder, back up, back up, no LoadCopies, [restore backup]",
}

// TestCopyRoutes records which way the data of idle disks takes, and checks after every step that the data has arrived.
// After a deliberate change of a route, run it with -update and explain each difference.
func TestCopyRoutes(t *testing.T) {
	tier.Of(t, tier.CI)
	text, err := os.ReadFile(routesFile)
	if err != nil && !*updateRoutes {
		t.Fatal(err)
	}
	recorded := map[string]string{}
	for entry := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		story, _, _ := strings.Cut(entry, "\n")
		recorded[story] = entry
	}
	var entries []string
	for _, story := range expandStories(routeStories) {
		entry := recorded[story]
		t.Run(story, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { entry = tellRouteStory(t, story) })
			if entry != recorded[story] && !*updateRoutes {
				t.Errorf("the route is\n%s\nand %s has\n%s", entry, routesFile, recorded[story])
			}
		})
		entries = append(entries, entry)
	}
	if *updateRoutes {
		if err := os.WriteFile(routesFile, []byte(strings.Join(entries, "\n\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if len(entries) != len(recorded) {
		t.Errorf("there are %d stories, and %s has %d", len(entries), routesFile, len(recorded))
	}
}

// expandStories returns a story for each combination of alternatives.
func expandStories(patterns []string) (all []string) {
	for _, pattern := range patterns {
		pools, steps, _ := strings.Cut(pattern, ": ")
		stories, separator := strings.Split(pools, "|"), ": "
		for alternatives := range strings.SplitSeq(steps, ", ") {
			var longer []string
			for _, story := range stories {
				for step := range strings.SplitSeq(alternatives, "|") {
					longer = append(longer, story+separator+step)
				}
			}
			stories, separator = longer, ", "
		}
		all = append(all, stories...)
	}
	return all
}

// routeFleet is the fleet of a story. The field data of its poolFleet has what the first guest must see.
type routeFleet struct {
	*poolFleet
	calls      *dataCalls
	earlier    []sim.Data          // what the next restore or revert brings back
	volumeData map[string]sim.Data // what the volumes hold that the first guest doesn't have, by address
}

// tellRouteStory takes the steps of a story, and returns its entry in the golden file.
func tellRouteStory(t *testing.T, story string) string {
	pools, steps, _ := strings.Cut(story, ": ")
	kinds := strings.Fields(pools)
	f := &routeFleet{poolFleet: newPoolFleet(t, "none", kinds), volumeData: map[string]sim.Data{}}
	for i, kind := range kinds {
		pool := routePools[kind]
		pool.Address, pool.Name = f.spec.Pools[i].Address, f.spec.Pools[i].Name
		f.spec.Pools[i] = pool
	}
	f.calls = &dataCalls{Driver: f.world}
	f.drv, f.spec.Instances, f.spec.Volumes = f.calls, nil, nil
	f.startController()
	defer func() { f.kill() }()
	lines := []string{story}
	for step := range strings.SplitSeq(steps, ", ") {
		time.Sleep(time.Second)
		name := strings.Trim(step, "[]")
		routeSteps[name](f)
		if name == step {
			f.apply()
		} else {
			lines = append(lines, f.applyRecorded()...)
		}
		f.checkDataAndWrite()
		if t.Failed() {
			t.Fatalf("after the step %q:\n%s\n%s", name, strings.Join(lines, "\n"), f.dump())
		}
	}
	return strings.Join(lines, "\n  ")
}

// applyRecorded applies the spec, and describes the calls, the operations and the warnings.
func (f *routeFleet) applyRecorded() (lines []string) {
	wanted, before := f.copySpec(), f.rec.State().Operations
	plan, _, err := f.c.Plan(f.t.Context(), &wanted, plan.Options{Asks: f.asks})
	f.must(err)
	if len(plan.Errors) > 0 {
		f.t.Errorf("the plan is refused: %v", plan.Errors)
	}
	synctest.Wait()
	f.calls.take()
	said, relayed := f.saidDuring(f.apply), "none"
	for _, call := range f.calls.take() {
		lines = append(lines, call.text)
		if call.relayed {
			relayed = "whole disk"
		}
	}
	var actions []string
	for id, op := range f.rec.State().Operations.All() {
		if _, isOld := before.Get(id); !isOld {
			actions = append(actions, strings.TrimSpace(fmt.Sprint(op.Action, " ", op.Kind)))
		}
	}
	slices.Sort(actions)
	lines = append(lines, fmt.Sprintf("= %s; through the controller: %s", strings.Join(actions, ", "), relayed))
	for _, warning := range plan.Warnings {
		lines = append(lines, "! plan: "+shortenFileNames(warning.Summary))
	}
	for line := range strings.Lines(said) {
		lines = append(lines, "! "+shortenFileNames(strings.TrimSpace(line)))
	}
	if left := f.plan().Changes; len(left) > 0 {
		lines = append(lines, fmt.Sprint("! left for the next apply: ", left[0].Action))
		f.apply()
	}
	return lines
}

// checkDataAndWrite checks that the spec is reached and that every disk has its data. A running guest then writes more.
func (f *routeFleet) checkDataAndWrite() {
	for _, op := range f.rec.State().Operations.All() {
		if op.Phase != state.Done {
			f.t.Errorf("%s is %s: %s", op.Action, op.Phase, op.Error)
		}
	}
	if p := f.plan(); !p.Empty() || len(p.Errors) > 0 {
		f.t.Errorf("the next plan is not empty: %+v %+v", p.Changes, p.Errors)
	}
	for address, want := range f.volumeData {
		f.checkHolds(address, want)
	}
	if _, exists := f.rec.State().Instances.Get("instance.copy"); exists {
		f.checkGuestSees("instance.copy", f.earlier[0])
	}
	if len(f.spec.Instances) == 0 || f.vmSpec().State == spec.Shelved || f.t.Failed() {
		return
	}
	if got := f.readAll(); f.round > 0 && !slices.Equal(got, f.data) {
		f.t.Errorf("the guest sees %v, want %v", got, f.data)
	}
	if f.vmSpec().State == spec.Running {
		f.round++
		f.data = f.writeAll(f.round)
	}
}

// routeSteps has the steps of the stories. Each changes the spec, the asks or the hosts, and the caller then applies.
var routeSteps = map[string]func(*routeFleet){
	"no route":      func(f *routeFleet) { f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SendVolume"}) },
	"no LoadCopies": (*routeFleet).refuseLoadCopies,
	"remove kvm1":   func(f *routeFleet) { f.vmSpec().Host = ""; removeFirst(f.fleet) },

	// The first two guests are made from an image, so in a folder they have an overlay. The others are adopted.
	"guest":             (*routeFleet).wantGuest,
	"guest with volume": func(f *routeFleet) { f.wantGuest(); f.volumes(3, 0) },
	"flat qcow2":        func(f *routeFleet) { f.adopt(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 20}) },
	"full raw":          func(f *routeFleet) { f.adopt(hypervisor.VolumeSpec{Format: "raw", Bytes: 128 << 10}) },
	"sparse raw":        func(f *routeFleet) { f.adopt(hypervisor.VolumeSpec{Format: "raw", Bytes: 1100 << 20}) },
	"backing chain":     (*routeFleet).adoptWithChain,
	"guest with ISO":    (*routeFleet).adoptWithISO,
	"second guest":      func(f *routeFleet) { f.addGuestOnSecondHost("second", "image.debian", "pool.vms") },

	"stop":                 func(f *routeFleet) { f.vmSpec().State = spec.Stopped },
	"go to kvm2":           func(f *routeFleet) { f.vmSpec().Host = "host.kvm2" },
	"migrate cold":         (*routeFleet).migrateCold,
	"change pool":          func(f *routeFleet) { f.vmSpec().Pool = "pool.other" },
	"change pool and host": func(f *routeFleet) { f.vmSpec().Pool, f.vmSpec().Host = "pool.other", "host.kvm2" },

	"detach":               (*routeFleet).detach,
	"change volume's pool": func(f *routeFleet) { f.spec.Volumes[0].Pool = "pool.other" },
	"attach on kvm2":       func(f *routeFleet) { f.attachToSecond("volume.data[0]") },
	"attach on kvm2 in other pool": func(f *routeFleet) {
		f.spec.Volumes[0].Pool = "pool.other"
		f.attachToSecond("volume.data[0]")
	},

	"shelve":                 func(f *routeFleet) { f.vmSpec().State = spec.Shelved },
	"unshelve":               func(f *routeFleet) { f.vmSpec().State = spec.Running },
	"unshelve on kvm2":       func(f *routeFleet) { f.vmSpec().State, f.vmSpec().Host = spec.Running, "host.kvm2" },
	"unshelve on kvm3":       func(f *routeFleet) { f.vmSpec().State, f.vmSpec().Host = spec.Running, "host.kvm3" },
	"unshelve in other pool": func(f *routeFleet) { f.vmSpec().State, f.vmSpec().Pool = spec.Running, "pool.other" },

	"rebuild":          func(f *routeFleet) { f.askToReplace(askVM(plan.AskRebuild), make([]sim.Data, 1)) },
	"revert":           func(f *routeFleet) { f.askToReplace(revertLatest, f.earlier) },
	"restore backup":   func(f *routeFleet) { f.askToReplace(restoreLatest, f.earlier) },
	"restore snapshot": func(f *routeFleet) { f.askToReplace(restoreGold, f.earlier) },
	"snapshot":         func(f *routeFleet) { f.asks, f.earlier = []plan.Ask{takeGold}, f.data },
	"back up":          func(f *routeFleet) { f.asks, f.earlier = []plan.Ask{backUp}, f.data },

	"move snapshot": func(f *routeFleet) {
		f.asks = []plan.Ask{{Action: plan.AskMoveSnapshot, Instance: "snapshot.gold", Host: "kvm2"}}
	},
	"snapshot volume":              (*routeFleet).snapshotVolume,
	"volume from snapshot":         (*routeFleet).copySnapshot,
	"volume from snapshot on kvm2": func(f *routeFleet) { f.copySnapshot(); f.attachToSecond("volume.copy") },
	"guest from snapshot on kvm2":  func(f *routeFleet) { f.addGuestOnSecondHost("copy", "snapshot.gold", f.lastPool()) },

	"backups in folder":         func(f *routeFleet) { f.wantBackups(spec.Backup{Folder: "daily"}) },
	"backups in pool":           func(f *routeFleet) { f.wantBackups(spec.Backup{Pool: f.lastPool()}) },
	"encrypted backups in pool": func(f *routeFleet) { f.wantBackups(spec.Backup{Pool: f.lastPool(), Key: f.addKey()}) },
}

func (f *routeFleet) vmSpec() *spec.Instance { return &f.spec.Instances[0] }

func (f *routeFleet) lastPool() spec.Address { return f.spec.Pools[len(f.spec.Pools)-1].Address }

func (f *routeFleet) refuseLoadCopies() {
	f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "LoadCopies", Err: hypervisor.ErrUnsupported})
}

func (f *routeFleet) wantGuest() {
	f.wantInstances(1)
	f.vmSpec().Host = "host.kvm1"
}

func (f *routeFleet) addGuestOnSecondHost(name string, image, pool spec.Address) {
	in := *f.vmSpec()
	in.Address, in.Name, in.Metadata = spec.NewAddress("instance", name), name, nil
	in.Flavor, in.Image, in.Pool, in.Host, in.Attach = "flavor.roomy", image, pool, "host.kvm2", nil
	f.spec.Flavors = append(f.spec.Flavors, spec.Flavor{Address: in.Flavor, Name: "roomy", VCPUs: 1, RAM: 512, Disk: 9})
	f.spec.Instances = append(f.spec.Instances, in)
}

// createByHand creates a file in the first pool on kvm1, and returns its path.
func (f *routeFleet) createByHand(v hypervisor.VolumeSpec) string {
	f.plan() // Looking at the hosts gives them their size.
	file, host := path.Join(f.spec.Pools[0].Path, v.Name), f.world.OpenDirect("kvm1")
	_, err := host.EnsurePool(f.t.Context(), f.poolOfFile(file))
	f.must(err)
	_, err = host.CreateVolume(f.t.Context(), f.poolOfFile(file), v)
	f.must(err)
	return file
}

// adopt wants a guest that was made by hand with that root disk, and with any further disks.
func (f *routeFleet) adopt(root hypervisor.VolumeSpec, more ...hypervisor.Disk) {
	root.Name = "old." + root.Format
	f.spec.Flavors[0].Disk = spec.MiB(max(root.Bytes>>20, 1))
	def := stranger(1)
	def.Disks = []hypervisor.Disk{{Path: f.createByHand(root), Format: root.Format, Role: hypervisor.DiskRoot}}
	def.Name, def.Disks = "vm", append(def.Disks, more...)
	f.wantAdopted(def)
}

// adoptWithChain wants a guest whose disk stands on a file that has data of its own.
func (f *routeFleet) adoptWithChain() {
	base := f.createByHand(hypervisor.VolumeSpec{Name: "base.qcow2", Format: "qcow2", Bytes: 4 << 20})
	writer := stranger(2)
	writer.Disks = []hypervisor.Disk{{Path: base, Format: "qcow2", Role: hypervisor.DiskRoot}}
	host := f.defineByHand(writer)
	f.workByHand("kvm1", writer.UUID, 7)
	f.must(host.DestroyDomain(f.t.Context(), writer.UUID))
	f.must(host.UndefineDomain(f.t.Context(), writer.UUID))
	time.Sleep(time.Second)
	f.adopt(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 20, BackingPath: base, BackingFormat: "qcow2"})
}

func (f *routeFleet) adoptWithISO() {
	iso := f.createByHand(hypervisor.VolumeSpec{Name: "install.iso", Format: "raw", Bytes: 4096})
	f.adopt(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 20},
		hypervisor.Disk{Path: iso, Format: "raw", Role: hypervisor.DiskData, CDROM: true, ReadOnly: true})
}

func (f *routeFleet) migrateCold() {
	f.vmSpec().Host = ""
	f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}}
}

func (f *routeFleet) detach() {
	f.vmSpec().Attach = nil
	f.volumeData["volume.data[0]"], f.data = f.data[1], f.data[:1]
}

func (f *routeFleet) attachToSecond(volume spec.Address) {
	f.spec.Instances[1].Attach = []spec.Attach{{Volume: volume}}
}

// askToReplace asks for an operation after which the guest must see that data.
func (f *routeFleet) askToReplace(ask plan.Ask, data []sim.Data) {
	f.asks, f.data, f.earlier = []plan.Ask{ask}, data, f.data
}

func (f *routeFleet) snapshotVolume() {
	v, _ := f.rec.State().Volumes.Get("volume.data[0]")
	data, err := f.world.ReadFile("kvm1", v.Path)
	f.must(err)
	f.asks, f.earlier = []plan.Ask{takeData}, []sim.Data{data}
}

func (f *routeFleet) copySnapshot() {
	f.addCopy("copy", spec.Volume{Snapshot: "snapshot.data"})
	f.volumeData["volume.copy"] = f.earlier[0]
}

func (f *routeFleet) wantBackups(rules spec.Backup) {
	rules.Interval, rules.Keep, rules.FullEvery = 1000*time.Hour, 2, 2
	f.vmSpec().Backup = &rules
}

// addKey declares a key for backups. The pool fleet takes every sealed secret for its plain text.
func (f *routeFleet) addKey() spec.Address {
	//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
	key, err := age.GenerateX25519Identity()
	f.must(err)
	f.spec.BackupKeys = []spec.BackupKey{{
		Address: "backup_key.main", Name: "main", Recipient: key.Recipient().String(),
		PrivateKey: spec.Secret{HMAC: []byte("key"), Sealed: []byte(key.String())},
	}}
	return "backup_key.main"
}
