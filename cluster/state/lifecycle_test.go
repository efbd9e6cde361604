package state

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// exerciseLifecycle runs the commands of level 4: successful and failing operations on existing instances, volumes and
// images, with renames in between.
func exerciseLifecycle(t *testing.T) *machine {
	s := fleet(3, 5)
	s.Images = []spec.Image{
		{Address: "image.os", Name: "os", Location: "/os.qcow2", Format: "qcow2",
			Properties: map[string]string{"hw_machine_type": "q35"}, Precache: &spec.Precache{}},
	}
	s.Flavors = []spec.Flavor{
		{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 1024, Disk: 1},
		{Address: "flavor.large", Name: "large", VCPUs: 2, RAM: 2048, Disk: 2},
	}
	for i := range s.Instances {
		s.Instances[i].Image, s.Instances[i].Flavor, s.Instances[i].TrashRetention = "image.os",
			"flavor.small", time.Hour
		s.Instances[i].Backup = &spec.Backup{Interval: 24 * time.Hour, Keep: 1}
	}
	old := fleet(3, 5)
	m := machineWithSpec(t, old)
	m.take(s)
	for i, host := range []spec.Address{h0, h0, h1, h2, h2} {
		op := createOp("c"+string(rune('0'+i)), s.Instances[i].Address, host)
		op.Build.Image, op.Build.Flavor = "image.os", "flavor.small"
		m.take(nil, op)
		m.run(op.ID)
	}
	m.exerciseVolumes()
	m.exerciseImages(s)
	m.exerciseInstances()
	m.exerciseShelving()
	m.exerciseHostLoss(s)
	m.exerciseRenames(s)
	return m
}

// do approves and carries out one operation.
func (m *machine) do(op Operation) {
	m.t.Helper()
	m.take(nil, op)
	m.run(op.ID)
}

func (m *machine) exerciseVolumes() {
	data := &Volume{
		Address: "volume.data", UUID: "11111111-1111-4111-8111-111111111111", Incarnation: 1, Serial: "data",
		Path: "/p/data", Format: "qcow2", Bytes: 1 << 30, TrashRetention: time.Hour,
	}
	about := func(id string, action Action, instance spec.Address) Operation {
		v := *data
		return Operation{ID: id, Action: action, Instance: instance, From: h0, Volume: &v}
	}
	made := about("v1", CreateVolume, "")
	made.From, made.To = "", h0
	failing := made
	failing.ID = "v0"
	m.take(nil, failing)
	m.must(start("v0"))
	m.must(finish("v0", "no space left"))
	data.Incarnation, data.UUID = 2, "11111111-2222-4222-8222-111111111111"
	made = about("v1", CreateVolume, "")
	made.From, made.To = "", h0
	m.do(made)
	m.do(about("v2", Attach, web0))
	m.take(nil, about("v3", Attach, web1))
	m.mustRefuse(NotReady, start("v3"))
	data.Bytes = 2 << 30
	m.do(about("v4", GrowVolume, web0))
	m.take(nil, about("v5", DeleteVolume, ""))
	m.mustRefuse(NotReady, start("v5"))
	m.do(about("v6", Detach, web0))
	m.run("v5")
	back := about("v7", CreateVolume, "")
	back.Kind, back.From, back.To = Undelete, "", h0
	m.do(back)
	m.must(Command{Cancel: &Cancel{Operations: []string{"v3"}, Reason: CancelledByHand, By: "someone"}})
	m.do(about("v8", Attach, web1))
}

func (m *machine) exerciseImages(s *spec.Spec) {
	for _, name := range []string{"monday", "tuesday"} {
		m.runDailyBackup(name, web0)
	}
	m.take(nil, m.backUp("wednesday", web0))
	m.must(start("wednesday"))
	m.must(finish("wednesday", "no space left"))
	s.Snapshots = []spec.Snapshot{{Address: "snapshot.golden", Name: "golden", Instance: web2}}
	m.take(s)
	taken := actionOp("golden", SnapshotOrBackup, web2)
	taken.Snapshot = &DiskSnapshot{Address: "snapshot.golden"}
	m.take(nil, taken)
	m.must(start("golden"))
	m.must(Command{
		Finish: &Finish{
			Operation: "golden", Epoch: 1, Snapshot: &DiskSnapshot{
				Host: h1, Digest: "sha256:aa", Disk: Disk{Role: "root", Path: "/p/golden", Bytes: 1 << 30},
			},
		},
	})
	cached := &CachedImage{Host: h1, Volume: "np-image-1.qcow2", Image: "image.os", Source: "/os.qcow2"}
	m.take(nil, Operation{ID: "cache", Action: CacheImage, Image: "image.os", To: h1})
	m.must(start("cache"))
	m.must(Command{Finish: &Finish{Operation: "cache", Epoch: 1, Cached: cached}})
	m.must(Command{
		NoteImages: &NoteImages{
			Used: []CachedImage{{Host: h0, Volume: "np-image-2.qcow2"}}, Gone: []string{cached.Key()},
		},
	})
	s.Snapshots = nil
	gone := m.approval(s)
	gone.Approve.Request, gone.Approve.Discard = "discard", []spec.Address{"snapshot.golden"}
	m.must(gone)
}

func (m *machine) exerciseInstances() {
	t := m.t
	t.Helper()
	record := func(a spec.Address) *Instance {
		in, ok := m.st.Instances.Get(string(a))
		if !ok {
			t.Fatalf("no %s", a)
		}
		fresh := *in
		fresh.Disks = slices.Clone(in.Disks)
		return &fresh
	}
	reboot := actionOp("reboot", Reboot, web0)
	reboot.Kind, reboot.Reason = Soft, Reason{Code: "asked", Message: "someone asked for it"}
	m.take(nil, reboot)
	m.must(start("reboot"))
	m.must(Command{Step: &Step{Operation: "reboot", Epoch: 1, Step: StepForced}})
	m.must(finish("reboot", ""))

	resize := func(id string, kind Kind) Operation {
		op := actionOp(id, Resize, web0)
		op.Kind, op.Flavor, op.Size, op.Block = kind, "flavor.large", Size{VCPUs: 2, MemoryMiB: 2048, DiskMiB: 2048},
			"instance.web"
		return op
	}
	m.take(nil, resize("hot", Hot))
	m.must(start("hot"))
	m.must(Command{Step: &Step{Operation: "hot", Epoch: 1, Step: StepPlug}})
	m.must(Command{Step: &Step{Operation: "hot", Epoch: 1, Step: StepPlugRefused}})
	m.must(Command{Step: &Step{Operation: "hot", Epoch: 1, Step: StepGrow}})
	later := actionOp("later", Reboot, web1)
	later.Kind, later.Block = Hard, "instance.web"
	m.take(nil, later)
	m.must(finish("hot", "the host refused"))
	m.wantPhase("later", Cancelled)
	for _, end := range []Action{Revert, Confirm} {
		id := string(end)
		m.take(nil, resize("resize-"+id, Revertible))
		m.must(start("resize-" + id))
		kept := record(web0)
		kept.Kept = &Kept{
			Flavor: "flavor.small", Size: small, Disks: []Disk{{Role: "root", Path: "/p/kept-" + id, Bytes: 1 << 30}},
		}
		m.must(Command{Finish: &Finish{Operation: "resize-" + id, Epoch: 1, Build: kept}})
		m.do(actionOp(id, end, web0))
	}

	rebuild := actionOp("rebuild", RebuildOrRestore, web0)
	rebuild.Build = record(web0)
	m.take(nil, rebuild)
	m.must(start("rebuild"))
	anew := record(web0)
	anew.Disks, anew.ImageDigest = []Disk{{Role: "root", Path: "/p/anew", Bytes: 1 << 30}}, "sha256:bb"
	m.must(Command{Step: &Step{Operation: "rebuild", Epoch: 1, Step: "disks", Build: anew}})
	m.must(Command{Finish: &Finish{Operation: "rebuild", Epoch: 1, Build: anew}})

	rescue := actionOp("rescue", Rescue, web0)
	rescue.Build = record(web0)
	rescue.Build.Rescue = "image.os"
	m.take(nil, rescue)
	m.must(start("rescue"))
	rescued := record(web0)
	rescued.Rescue, rescued.Size.RescueMiB = "image.os", 300
	rescued.Disks = append([]Disk{{Role: DiskRescue, Path: "/p/rescue", Bytes: 300 << 20}}, rescued.Disks...)
	m.must(Command{Finish: &Finish{Operation: "rescue", Epoch: 1, Build: rescued}})
	unrescue := actionOp("unrescue", Unrescue, web0)
	unrescue.Build = record(web0).OnItsOwn()
	m.do(unrescue)
}

func (m *machine) exerciseShelving() {
	image := DiskImage{
		Disk: Disk{Role: "root", Path: "/p/image", Format: "qcow2", Bytes: 1 << 30}, Digest: "sha256:cc", FileBytes: 7,
	}
	m.take(nil, actionOp("shelve", Shelve, web2))
	m.must(start("shelve"))
	m.mustRefuse(Invalid, finish("shelve", ""))
	m.must(Command{Finish: &Finish{Operation: "shelve", Epoch: 1, Images: []DiskImage{image}}})
	shelved, _ := m.st.Shelved.Get(string(web2))
	had := *shelved
	back := Operation{ID: "unshelve-1", Action: Create, Kind: Unshelve, Instance: web2, To: h0, Build: &had.Instance}
	back.Build.Disks = []Disk{{Role: "root", Path: "/p/back", Format: "qcow2", Bytes: 1 << 30}}
	m.take(nil, back)
	m.must(start(back.ID))
	m.must(Command{Step: &Step{Operation: back.ID, Epoch: 1, Step: StepTaken}})
	m.must(finish(back.ID, "no host took it"))
	back.ID = "unshelve-2"
	m.do(back)

	m.do(actionOp("terminate", Terminate, web2))
	in, _ := m.st.Trash.Get(had.Instance.UUID)
	again := Operation{ID: "undelete", Action: Create, Kind: Undelete, Instance: web2, To: h0, Build: in.Was}
	m.do(again)
}

func (m *machine) exerciseHostLoss(s *spec.Spec) {
	keep := migrateOp("cold", web2, h0, h1)
	keep.Kind, keep.Keep = Cold, time.Hour
	m.do(keep)
	halfway := migrateOp("halfway", web2, h1, h0)
	halfway.Kind = Cold
	m.take(nil, halfway)
	m.must(start("halfway"))
	m.must(Command{Step: &Step{Operation: "halfway", Epoch: 1, Step: StepMoved}})
	m.must(finish("halfway", "the guest doesn't start"))
	late := migrateOp("late", web2, h0, h1)
	late.Keep = time.Hour
	m.take(nil, late)
	m.must(start("late"))
	m.must(Command{Revoke: &Revoke{Operation: "late", Epoch: 1, Reason: "its target died"}})
	m.must(Command{
		Revoke: &Revoke{
			Operation: "late", Epoch: 1, Done: true, Left: []Disk{{Role: "root", Path: "/p/left", Bytes: 1}},
		},
	})

	web3, web4 := spec.Address("instance.web[3]"), spec.Address("instance.web[4]")
	dead := migrateOp("evacuate-early", web3, h2, h1)
	dead.Kind = Evacuate
	m.take(nil, dead)
	m.mustRefuse(WrongPhase, start(dead.ID))
	s.Hosts[2].Mode = spec.ModeFenced
	m.take(s)
	m.run(dead.ID)
	anew := migrateOp("anew", web4, h2, h1)
	anew.Kind = RebuildElsewhere
	m.take(nil, anew)
	m.must(start("anew"))
	m.must(Command{Finish: &Finish{Operation: "anew", Epoch: 1}})
	s.Hosts[2].Mode = spec.ModeActive
	m.take(s)
}

func (m *machine) exerciseRenames(s *spec.Spec) {
	m.take(nil, migrateOp("moving", web0, h0, h2))
	m.must(start("moving"))
	s.Moved = []spec.Moved{
		{From: "instance.web", To: "instance.app"}, {From: h1, To: "host.first"},
		{From: "image.os", To: "image.system"},
		{From: "flavor.small", To: "flavor.tiny"}, {From: "volume.data", To: "volume.store"},
	}
	for i := range s.Instances {
		s.Instances[i].Address = spec.Address("instance.app").Index(i)
		s.Instances[i].Image, s.Instances[i].Flavor = "image.system", "flavor.tiny"
	}
	s.Hosts[1].Address, s.Hosts[1].Name = "host.first", "first"
	s.Images[0].Address, s.Images[0].Name = "image.system", "system"
	s.Flavors[0].Address, s.Flavors[0].Name = "flavor.tiny", "tiny"
	m.take(s)
	m.must(finish("moving", ""))
	s.Moved, s.Images = nil, nil // instances keep the machine settings that came from the image
	m.take(s)

	lost := func(a spec.Address, uuid string) Instance {
		return Instance{Address: a, UUID: uuid, Incarnation: 1, Generation: 3, Host: h0, Size: small}
	}
	file := []DiskImage{{Disk: Disk{Role: "root", Path: "/p/found"}}}
	known, _ := m.st.Instances.Get("instance.app[0]")
	elsewhere := *known
	elsewhere.Host, elsewhere.Generation = h0, known.Generation+1
	m.must(Command{Restore: &RecordFound{By: "takeover", Known: true, Instances: []Instance{elsewhere}}})
	m.must(Command{Restore: &RecordFound{By: "takeover",
		Snapshots: []DiskSnapshot{{Address: "snapshot.found", Host: h0, Disk: Disk{Path: "/p/snapshot"}}},
		Shelved: []Shelved{
			{Instance: lost("instance.found", "22222222-2222-4222-8222-222222222222"), Host: h0, Images: file},
		},
		Volumes: []Volume{
			{Address: "volume.found", UUID: "33333333-3333-4333-8333-333333333333", Host: h0, Path: "/p/volume",
				Bytes: 1 << 30, Incarnation: 1},
		},
	}})
	m.must(Command{Outdate: &Outdate{Why: "an archive", By: "restore"}})
	m.now = m.now.AddDate(2, 0, 0)
	m.take(nil, actionOp("far", Terminate, "instance.app[3]"))
	m.run("far")
	m.now = m.now.AddDate(-2, 0, 0)
	m.must(Command{Note: &Note{Kind: "clock", Message: "right again"}})
}
