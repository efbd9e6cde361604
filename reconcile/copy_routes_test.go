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
	"dir|lvm: guest, snapshot, go to kvm2, [restore snapshot]",
	"dir: guest, snapshot, go to kvm2, no route, [restore snapshot]",
	"dir dir2|dir ceph|dir lvm|ceph dir|lvm dir: guest, snapshot, change pool, [restore snapshot]",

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

// routeLab is the fleet of a story. The field data of its poolLab has what the first guest must see.
type routeLab struct {
	*poolLab
	calls      *dataCalls
	earlier    []sim.Data          // what the next restore or revert brings back
	volumeData map[string]sim.Data // what the volumes hold that the first guest doesn't have, by address
}

// tellRouteStory takes the steps of a story, and returns its entry in the golden file.
func tellRouteStory(t *testing.T, story string) string {
	pools, steps, _ := strings.Cut(story, ": ")
	kinds := strings.Fields(pools)
	l := &routeLab{poolLab: newPoolLab(t, "none", kinds), volumeData: map[string]sim.Data{}}
	for i, kind := range kinds {
		pool := routePools[kind]
		pool.Address, pool.Name = l.spec.Pools[i].Address, l.spec.Pools[i].Name
		l.spec.Pools[i] = pool
	}
	l.calls = &dataCalls{Driver: l.world}
	l.drv, l.spec.Instances, l.spec.Volumes = l.calls, nil, nil
	l.startController()
	defer func() { l.kill() }()
	lines := []string{story}
	for step := range strings.SplitSeq(steps, ", ") {
		time.Sleep(time.Second)
		name := strings.Trim(step, "[]")
		routeSteps[name](l)
		if name == step {
			l.apply()
		} else {
			lines = append(lines, l.applyRecorded()...)
		}
		l.checkDataAndWrite()
		if t.Failed() {
			t.Fatalf("after the step %q:\n%s\n%s", name, strings.Join(lines, "\n"), l.dump())
		}
	}
	return strings.Join(lines, "\n  ")
}

// applyRecorded applies the spec, and describes the calls, the operations and the warnings.
func (l *routeLab) applyRecorded() (lines []string) {
	wanted, before := l.copySpec(), l.rec.State().Operations
	plan, _, err := l.c.Plan(l.t.Context(), &wanted, plan.Options{Asks: l.asks})
	l.must(err)
	if len(plan.Errors) > 0 {
		l.t.Errorf("the plan is refused: %v", plan.Errors)
	}
	synctest.Wait()
	l.calls.take()
	said, relayed := l.saidDuring(l.apply), "none"
	for _, call := range l.calls.take() {
		lines = append(lines, call.text)
		if call.relayed {
			relayed = "whole disk"
		}
	}
	var actions []string
	for id, op := range l.rec.State().Operations.All() {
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
	if left := l.plan().Changes; len(left) > 0 {
		lines = append(lines, fmt.Sprint("! left for the next apply: ", left[0].Action))
		l.apply()
	}
	return lines
}

// checkDataAndWrite checks that the spec is reached and that every disk has its data. A running guest then writes more.
func (l *routeLab) checkDataAndWrite() {
	for _, op := range l.rec.State().Operations.All() {
		if op.Phase != state.Done {
			l.t.Errorf("%s is %s: %s", op.Action, op.Phase, op.Error)
		}
	}
	if p := l.plan(); !p.Empty() || len(p.Errors) > 0 {
		l.t.Errorf("the next plan is not empty: %+v %+v", p.Changes, p.Errors)
	}
	for address, want := range l.volumeData {
		l.checkHolds(address, want)
	}
	if _, exists := l.rec.State().Instances.Get("instance.copy"); exists {
		l.checkGuestSees("instance.copy", l.earlier[0])
	}
	if len(l.spec.Instances) == 0 || l.vmSpec().State == spec.Shelved || l.t.Failed() {
		return
	}
	if got := l.readAll(); l.round > 0 && !slices.Equal(got, l.data) {
		l.t.Errorf("the guest sees %v, want %v", got, l.data)
	}
	if l.vmSpec().State == spec.Running {
		l.round++
		l.data = l.writeAll(l.round)
	}
}

// routeSteps has the steps of the stories. Each changes the spec, the asks or the hosts, and the caller then applies.
var routeSteps = map[string]func(*routeLab){
	"no route":      func(l *routeLab) { l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SendVolume"}) },
	"no LoadCopies": (*routeLab).refuseLoadCopies,
	"remove kvm1":   func(l *routeLab) { l.vmSpec().Host = ""; removeFirst(l.lab) },

	// The first two guests are made from an image, so in a folder they have an overlay. The others are adopted.
	"guest":             (*routeLab).wantGuest,
	"guest with volume": func(l *routeLab) { l.wantGuest(); l.volumes(3, 0) },
	"flat qcow2":        func(l *routeLab) { l.adopt(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 20}) },
	"full raw":          func(l *routeLab) { l.adopt(hypervisor.VolumeSpec{Format: "raw", Bytes: 128 << 10}) },
	"sparse raw":        func(l *routeLab) { l.adopt(hypervisor.VolumeSpec{Format: "raw", Bytes: 1100 << 20}) },
	"backing chain":     (*routeLab).adoptWithChain,
	"guest with ISO":    (*routeLab).adoptWithISO,
	"second guest":      func(l *routeLab) { l.addGuestOnSecondHost("second", "image.debian", "pool.vms") },

	"stop":                 func(l *routeLab) { l.vmSpec().State = spec.Stopped },
	"go to kvm2":           func(l *routeLab) { l.vmSpec().Host = "host.kvm2" },
	"migrate cold":         (*routeLab).migrateCold,
	"change pool":          func(l *routeLab) { l.vmSpec().Pool = "pool.other" },
	"change pool and host": func(l *routeLab) { l.vmSpec().Pool, l.vmSpec().Host = "pool.other", "host.kvm2" },

	"detach":               (*routeLab).detach,
	"change volume's pool": func(l *routeLab) { l.spec.Volumes[0].Pool = "pool.other" },
	"attach on kvm2":       func(l *routeLab) { l.attachToSecond("volume.data[0]") },
	"attach on kvm2 in other pool": func(l *routeLab) {
		l.spec.Volumes[0].Pool = "pool.other"
		l.attachToSecond("volume.data[0]")
	},

	"shelve":                 func(l *routeLab) { l.vmSpec().State = spec.Shelved },
	"unshelve":               func(l *routeLab) { l.vmSpec().State = spec.Running },
	"unshelve on kvm2":       func(l *routeLab) { l.vmSpec().State, l.vmSpec().Host = spec.Running, "host.kvm2" },
	"unshelve on kvm3":       func(l *routeLab) { l.vmSpec().State, l.vmSpec().Host = spec.Running, "host.kvm3" },
	"unshelve in other pool": func(l *routeLab) { l.vmSpec().State, l.vmSpec().Pool = spec.Running, "pool.other" },

	"rebuild":          func(l *routeLab) { l.askToReplace(askVM(plan.AskRebuild), make([]sim.Data, 1)) },
	"revert":           func(l *routeLab) { l.askToReplace(revertLatest, l.earlier) },
	"restore backup":   func(l *routeLab) { l.askToReplace(restoreLatest, l.earlier) },
	"restore snapshot": func(l *routeLab) { l.askToReplace(restoreGold, l.earlier) },
	"snapshot":         func(l *routeLab) { l.asks, l.earlier = []plan.Ask{takeGold}, l.data },
	"back up":          func(l *routeLab) { l.asks, l.earlier = []plan.Ask{backUp}, l.data },

	"snapshot volume":              (*routeLab).snapshotVolume,
	"volume from snapshot":         (*routeLab).copySnapshot,
	"volume from snapshot on kvm2": func(l *routeLab) { l.copySnapshot(); l.attachToSecond("volume.copy") },
	"guest from snapshot on kvm2":  func(l *routeLab) { l.addGuestOnSecondHost("copy", "snapshot.gold", l.lastPool()) },

	"backups in folder":         func(l *routeLab) { l.wantBackups(spec.Backup{Folder: "daily"}) },
	"backups in pool":           func(l *routeLab) { l.wantBackups(spec.Backup{Pool: l.lastPool()}) },
	"encrypted backups in pool": func(l *routeLab) { l.wantBackups(spec.Backup{Pool: l.lastPool(), Key: l.addKey()}) },
}

func (l *routeLab) vmSpec() *spec.Instance { return &l.spec.Instances[0] }

func (l *routeLab) lastPool() spec.Address { return l.spec.Pools[len(l.spec.Pools)-1].Address }

func (l *routeLab) refuseLoadCopies() {
	l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "LoadCopies", Err: hypervisor.ErrUnsupported})
}

func (l *routeLab) wantGuest() {
	l.wantInstances(1)
	l.vmSpec().Host = "host.kvm1"
}

func (l *routeLab) addGuestOnSecondHost(name string, image, pool spec.Address) {
	in := *l.vmSpec()
	in.Address, in.Name, in.Metadata = spec.NewAddress("instance", name), name, nil
	in.Flavor, in.Image, in.Pool, in.Host, in.Attach = "flavor.roomy", image, pool, "host.kvm2", nil
	l.spec.Flavors = append(l.spec.Flavors, spec.Flavor{Address: in.Flavor, Name: "roomy", VCPUs: 1, RAM: 512, Disk: 9})
	l.spec.Instances = append(l.spec.Instances, in)
}

// createByHand creates a file in the first pool on kvm1, and returns its path.
func (l *routeLab) createByHand(v hypervisor.VolumeSpec) string {
	l.plan() // Looking at the hosts gives them their size.
	file, host := path.Join(l.spec.Pools[0].Path, v.Name), l.world.OpenDirect("kvm1")
	_, err := host.EnsurePool(l.t.Context(), l.poolOfFile(file))
	l.must(err)
	_, err = host.CreateVolume(l.t.Context(), l.poolOfFile(file), v)
	l.must(err)
	return file
}

// adopt wants a guest that was made by hand with that root disk, and with any further disks.
func (l *routeLab) adopt(root hypervisor.VolumeSpec, more ...hypervisor.Disk) {
	root.Name = "old." + root.Format
	l.spec.Flavors[0].Disk = spec.MiB(max(root.Bytes>>20, 1))
	def := stranger(1)
	def.Disks = []hypervisor.Disk{{Path: l.createByHand(root), Format: root.Format, Role: hypervisor.DiskRoot}}
	def.Name, def.Disks = "vm", append(def.Disks, more...)
	l.wantAdopted(def)
}

// adoptWithChain wants a guest whose disk stands on a file that has data of its own.
func (l *routeLab) adoptWithChain() {
	base := l.createByHand(hypervisor.VolumeSpec{Name: "base.qcow2", Format: "qcow2", Bytes: 4 << 20})
	writer := stranger(2)
	writer.Disks = []hypervisor.Disk{{Path: base, Format: "qcow2", Role: hypervisor.DiskRoot}}
	host := l.defineByHand(writer)
	l.workByHand("kvm1", writer.UUID, 7)
	l.must(host.DestroyDomain(l.t.Context(), writer.UUID))
	l.must(host.UndefineDomain(l.t.Context(), writer.UUID))
	time.Sleep(time.Second)
	l.adopt(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 20, BackingPath: base, BackingFormat: "qcow2"})
}

func (l *routeLab) adoptWithISO() {
	iso := l.createByHand(hypervisor.VolumeSpec{Name: "install.iso", Format: "raw", Bytes: 4096})
	l.adopt(hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 20},
		hypervisor.Disk{Path: iso, Format: "raw", Role: hypervisor.DiskData, CDROM: true, ReadOnly: true})
}

func (l *routeLab) migrateCold() {
	l.vmSpec().Host = ""
	l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}}
}

func (l *routeLab) detach() {
	l.vmSpec().Attach = nil
	l.volumeData["volume.data[0]"], l.data = l.data[1], l.data[:1]
}

func (l *routeLab) attachToSecond(volume spec.Address) {
	l.spec.Instances[1].Attach = []spec.Attach{{Volume: volume}}
}

// askToReplace asks for an operation after which the guest must see that data.
func (l *routeLab) askToReplace(ask plan.Ask, data []sim.Data) {
	l.asks, l.data, l.earlier = []plan.Ask{ask}, data, l.data
}

func (l *routeLab) snapshotVolume() {
	v, _ := l.rec.State().Volumes.Get("volume.data[0]")
	data, err := l.world.ReadFile("kvm1", v.Path)
	l.must(err)
	l.asks, l.earlier = []plan.Ask{takeData}, []sim.Data{data}
}

func (l *routeLab) copySnapshot() {
	l.addCopy("copy", spec.Volume{Snapshot: "snapshot.data"})
	l.volumeData["volume.copy"] = l.earlier[0]
}

func (l *routeLab) wantBackups(rules spec.Backup) {
	rules.Interval, rules.Keep, rules.FullEvery = 1000*time.Hour, 2, 2
	l.vmSpec().Backup = &rules
}

// addKey declares a key for backups. The pool lab takes every sealed secret for its plain text.
func (l *routeLab) addKey() spec.Address {
	//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
	key, err := age.GenerateX25519Identity()
	l.must(err)
	l.spec.BackupKeys = []spec.BackupKey{{
		Address: "backup_key.main", Name: "main", Recipient: key.Recipient().String(),
		PrivateKey: spec.Secret{HMAC: []byte("key"), Sealed: []byte(key.String())},
	}}
	return "backup_key.main"
}
