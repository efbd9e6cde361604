package reconcile_test

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// stranger returns the n-th domain that somebody made by hand: two disks in two folders, an ISO file and two NICs.
func stranger(n int) hypervisor.Definition {
	name := fmt.Sprintf("old%d", n)
	return hypervisor.Definition{
		UUID: fmt.Sprintf("0a0a0a0a-0000-4000-8000-%012d", n), Name: name, VirtType: "kvm", Arch: "x86_64", VCPUs: 1,
		MemoryMiB: 1024,
		Disks: []hypervisor.Disk{
			{Path: "/srv/vms/" + name + ".qcow2", Format: "qcow2", Role: hypervisor.DiskRoot},
			{Path: "/data/" + name + ".img", Format: "raw", Role: hypervisor.DiskData},
			{Path: "/iso/images.iso", Format: "raw", Role: hypervisor.DiskData, CDROM: true, ReadOnly: true},
		},
		NICs: []hypervisor.NIC{
			{MAC: fmt.Sprintf("52:54:00:00:01:%02x", n), Kind: hypervisor.NetworkBridge, Source: "br0", Model: "e1000"},
			{MAC: fmt.Sprintf("52:54:00:00:02:%02x", n), Kind: hypervisor.NetworkBridge, Source: "br0"},
		},
	}
}

func (l *lab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v\n%s", err, l.dump())
	}
}

// defineByHand defines a domain on kvm1 with those of its files that are missing.
func (l *lab) defineByHand(def hypervisor.Definition) hypervisor.Host {
	l.t.Helper()
	l.plan() // Looking at the hosts gives them their size.
	h := l.world.OpenDirect("kvm1")
	for _, d := range def.Disks {
		if pool := l.poolOfFile(d.Path); pool.Path != "/dev" {
			_, err := h.EnsurePool(l.t.Context(), pool)
			l.must(err)
			_, err = h.CreateVolume(l.t.Context(), pool,
				hypervisor.VolumeSpec{Name: path.Base(d.Path), Format: d.Format, Bytes: 10 << 30})
			if !errors.Is(err, hypervisor.ErrExists) {
				l.must(err)
			}
		}
	}
	l.must(h.DefineDomain(l.t.Context(), def))
	return h
}

func (l *lab) poolOfFile(file string) hypervisor.Pool {
	dir := path.Dir(file)
	return hypervisor.Pool{Path: dir, Shared: dir == l.spec.Pools[0].Path && l.spec.Pools[0].Shared}
}

// wantAdopted starts domains by hand and adds the blocks instance.NAME that describe them, with their first NIC.
func (l *lab) wantAdopted(defs ...hypervisor.Definition) {
	l.t.Helper()
	for _, def := range defs {
		power := spec.Running
		if err := l.defineByHand(def).StartDomain(l.t.Context(), def.UUID); err != nil {
			power = spec.Stopped // A simulated host has no block devices, and lets one guest lock a disk.
		}
		l.spec.Instances = append(l.spec.Instances, spec.Instance{
			Address: spec.NewAddress("instance", def.Name), Name: def.Name, Adopt: &spec.Adopt{UUID: def.UUID},
			Flavor: "flavor.small", State: power, NICs: []spec.NIC{{Name: "nic0", Network: "network.lan"}},
			ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		})
	}
}

func (l *lab) domainOf(def hypervisor.Definition) (d sim.DomainTruth) {
	for _, d := range l.world.Truth().Domains {
		if d.UUID == def.UUID {
			return d
		}
	}
	return d
}

func (l *lab) fileIsThere(file string) bool {
	return slices.ContainsFunc(l.world.Truth().Disks, func(d sim.DiskTruth) bool { return d.Path == file })
}

// inLab runs a test in virtual time, with a controller of two hosts.
func inLab(t *testing.T, test func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		test(t, l)
	})
}

func TestAdoptionChangesOnlyTheStamp(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		before := l.domainOf(def)
		p := l.plan()
		if len(p.Errors) > 0 || p.Summary.Interrupt > 0 || p.Summary.Create > 0 ||
			!slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Action == plan.ActAdopt }) {
			t.Fatalf("the plan: %+v", p)
		}
		l.apply()
		l.checkConverged()
		after := l.domainOf(def)
		if after.Stamp == nil || !after.Stamp.Adopted {
			t.Fatalf("the stamp: %+v", after.Stamp)
		}
		after.Stamp, after.Definition.Stamp, after.Digest = nil, hypervisor.Stamp{}, ""
		if !reflect.DeepEqual(after, before) {
			t.Errorf("adopted:\n%+v\nbefore:\n%+v", after, before)
		}
		if h, _ := l.rec.State().Hosts.Get("host.kvm1"); h.Used.MemoryMiB+h.Inventory.Foreign.MemoryMiB != 1024 {
			t.Errorf("its memory counts as %+v and as foreign %+v", h.Used, h.Inventory.Foreign)
		}
		l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
		l.apply()
		l.checkConverged()
		if back := l.domainOf(def); !reflect.DeepEqual(back, before) {
			t.Errorf("given back:\n%+v\nbefore:\n%+v", back, before)
		}
	})
}

func TestAdoptionRefusals(t *testing.T) {
	block := func(l *lab) *spec.Instance { return &l.spec.Instances[0] }
	for says, edit := range map[string]func(*lab){
		"no host has a domain": func(l *lab) { block(l).Adopt = &spec.Adopt{UUID: stranger(9).UUID} },
		`state = "running"`:    func(l *lab) { block(l).State = spec.Stopped },
		`ram = "1024MiB"`:      func(l *lab) { l.spec.Flavors = []spec.Flavor{{Address: "flavor.small", VCPUs: 1, RAM: 2048}} },
		"is not in the spec":   func(l *lab) { block(l).Flavor = "flavor.none" },
		"host = host.kvm1":     func(l *lab) { block(l).Host = "host.kvm2" },
		"No interface fits":    func(l *lab) { block(l).NICs[0].MAC = "52:54:00:99:99:99" },
		`model of nic0`:        func(l *lab) { block(l).NICs[0].Model = "virtio" },
		"defined on kvm1, kvm2": func(l *lab) {
			l.must(l.world.OpenDirect("kvm2").DefineDomain(l.t.Context(), stranger(1)))
		},
		"has its disk /data/old1.img too": func(l *lab) {
			twin := stranger(2)
			twin.Disks[1] = stranger(1).Disks[1]
			l.defineByHand(twin)
		},
		"belongs to cluster other": func(l *lab) {
			l.must(l.world.OpenDirect("kvm1").SetStamp(l.t.Context(), stranger(1).UUID, hypervisor.Stamp{Cluster: "other"}))
		},
	} {
		t.Run(says, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantAdopted(stranger(1))
				edit(l)
				p := l.plan()
				if len(p.Errors) != 1 || !strings.Contains(fmt.Sprint(p.Errors[0]), says) ||
					slices.ContainsFunc(p.Operations, func(op state.Operation) bool { return op.Instance != "" }) {
					t.Errorf("errors %+v, operations %+v", p.Errors, p.Operations)
				}
			})
		})
	}
}

// A block that is renamed and edited at once doesn't look like a rename. The guest must not be terminated for that.
func TestAdoptedGuestIsKnownByItsUUID(t *testing.T) {
	for name, edit := range map[string]func(*spec.Instance){
		"another name": func(in *spec.Instance) {
			*in = spec.Instance{Address: "instance.web", Adopt: in.Adopt, Flavor: in.Flavor, State: spec.Stopped}
		},
		"another guest": func(in *spec.Instance) { in.Adopt = &spec.Adopt{UUID: stranger(2).UUID} },
		"an image":      func(in *spec.Instance) { in.Adopt, in.Image = nil, "image.debian" },
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantAdopted(stranger(1))
				l.apply()
				edit(&l.spec.Instances[0])
				if p := l.plan(); p.Blocked() == nil {
					t.Errorf("not blocked: %+v", p)
				}
			})
		})
	}
}

func TestGuestThatChangesAfterThePlanIsLeftAlone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantAdopted(stranger(1), stranger(2))
		l.kill()
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Instance == "instance.old1" && step == "look" && when == operation.Before {
				changed := stranger(1)
				changed.VCPUs = 2
				if err := l.world.OpenDirect("kvm1").DefineDomain(t.Context(), changed); err != nil {
					t.Error(err)
				}
			}
		}
		l.startController()
		l.apply()
		if _, recorded := l.rec.State().Instances.Get("instance.old1"); recorded ||
			l.domainOf(stranger(1)).Stamp != nil || l.domainOf(stranger(2)).Stamp == nil {
			t.Errorf("the changed one must be left, the other adopted\n%s", l.dump())
		}
	})
}

// Its owner takes an external snapshot and defines the domain from a file of their own, which has no stamp.
func TestAdoptedGuestFollowsItsOwnersEdits(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		l.spec.Instances[0].State = spec.Stopped
		l.apply()
		def.Disks[0].Path = "/srv/vms/old1.snap1"
		l.defineByHand(def)
		l.spec.Instances[0].State = spec.Running
		l.grow()
		l.spec.Flavors[1].Swap, l.spec.Flavors[1].Ephemeral = 0, 0
		l.apply()
		in, _ := l.rec.State().Instances.Get("instance.old1")
		d := l.domainOf(def)
		if in.Disks[0].Path != def.Disks[0].Path || d.Disks[0] != def.Disks[0].Path || len(d.Disks) != 3 ||
			len(d.MACs) != 2 || d.Stamp == nil || d.Power != hypervisor.PowerRunning ||
			d.MemoryMiB != int64(l.spec.Flavors[1].RAM) {
			t.Errorf("recorded %+v, on the host %+v\n%s", in.Disks, d, l.dump())
		}
		if p := l.plan(); !p.Empty() {
			t.Errorf("the next plan: %+v", p)
		}
	})
}

func TestDiskThatChangesAfterThePlanIsNotTrashed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		l.spec.Instances[0].State = spec.Stopped
		l.apply()
		l.stop() // The controller still approves, and carries nothing out.
		synctest.Wait()
		l.spec.Instances = nil
		l.approve()
		def.Disks[1].Path, def.Stamp = "/data/other.img", *l.domainOf(def).Stamp
		def.Stamp.Adopted = false // which lets the simulated host take the definition whole
		l.defineByHand(def)
		l.kill()
		l.startController()
		time.Sleep(time.Minute)
		if l.rec.State().Trash.Len() > 0 || !strings.Contains(l.dump(), "/data/other.img, which the plan didn't know") {
			t.Errorf("it was terminated\n%s", l.dump())
		}
	})
}

func TestTerminatedAdoptedGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		blocks := l.spec.Instances
		l.spec.Instances = nil
		l.apply()
		wanted := l.copySpec()
		p, _, err := l.c.Plan(t.Context(), &wanted,
			plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.old1"}}})
		if err != nil || !strings.Contains(fmt.Sprint(p.Errors), `adopt { uuid = "`+def.UUID+`" }`) {
			t.Fatalf("without its block: %+v (%v)", p, err)
		}
		l.spec.Instances = blocks
		if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), "novaplan undelete") {
			t.Fatalf("with its block back: %+v", p)
		}
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.old1"})(l)
		l.apply()
		l.checkConverged()
		if d := l.domainOf(def); d.Power != hypervisor.PowerRunning || len(d.Disks) != 3 || len(d.MACs) != 2 {
			t.Fatalf("undeleted: %+v", d)
		}

		l.spec.Instances = nil
		l.apply()
		clone, h := stranger(2), l.world.OpenDirect("kvm1")
		_, err = h.CreateVolume(t.Context(), l.poolOfFile(clone.Disks[0].Path), hypervisor.VolumeSpec{
			Name: "old2.qcow2", Format: "qcow2", Bytes: 10 << 30, BackingPath: def.Disks[0].Path, BackingFormat: "qcow2",
		})
		l.must(err)
		l.defineByHand(clone)
		time.Sleep(48 * time.Hour)
		if err := l.c.Housekeeping(t.Context()); !strings.Contains(fmt.Sprint(err), "on kvm1 uses it") ||
			!l.fileIsThere(def.Disks[0].Path) {
			t.Fatalf("with a clone on its disk: %v", err)
		}
		l.must(h.UndefineDomain(t.Context(), clone.UUID))
		l.must(h.DeleteVolume(t.Context(), l.poolOfFile(clone.Disks[0].Path), "old2.qcow2"))
		l.passDays(1)
		if l.fileIsThere(def.Disks[0].Path) || l.fileIsThere(def.Disks[1].Path) || !l.fileIsThere(def.Disks[2].Path) {
			t.Errorf("its disks must be gone and the ISO file kept: %+v", l.world.Truth().Disks)
		}
	})
}

func TestLostAdoptedGuestIsDefinedAsItWas(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		l.loseDomains()
		l.apply()
		l.checkConverged()
		if d := l.domainOf(def); d.Name != def.Name || len(d.Disks) != 3 || len(d.MACs) != 2 {
			t.Errorf("restored: %+v", d)
		}
	})
}

func TestDrainNamesAdoptedGuestThatCannotLeave(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		tied := stranger(1)
		tied.Disks[1].Path = "/dev/vg0/data"
		l.wantAdopted(tied)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), "block device /dev/vg0/data") {
			t.Errorf("the plan: %+v", p)
		}
	})
}

func TestAdoptedGuestWithBlockDeviceIsNotEvacuated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		tied := stranger(1)
		tied.Disks = []hypervisor.Disk{tied.Disks[0], {Path: "/dev/sdb", Format: "raw", Role: hypervisor.DiskData}}
		l.wantAdopted(tied)
		l.apply()
		l.killHost(1)
		if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Warnings), "block device /dev/sdb") {
			t.Errorf("the plan: %+v", p)
		}
	})
}

func TestTemplateOfCloneOnAnotherHostIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		template, clone, h := stranger(1), stranger(2), l.world.OpenDirect("kvm2")
		l.wantAdopted(template)
		l.apply()
		l.spec.Instances = nil
		l.apply()
		pool := l.poolOfFile(clone.Disks[0].Path)
		_, err := h.EnsurePool(t.Context(), pool)
		l.must(err)
		_, err = h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{
			Name: "old2.qcow2", Format: "qcow2", Bytes: 10 << 30, BackingPath: template.Disks[0].Path, BackingFormat: "qcow2",
		})
		l.must(errors.Join(err, h.DefineDomain(t.Context(), clone)))
		time.Sleep(48 * time.Hour)
		if err := l.c.Housekeeping(t.Context()); err == nil || !l.fileIsThere(template.Disks[0].Path) {
			t.Errorf("with a clone on kvm2: %v", err)
		}
	})
}

func TestUndeleteWarnsAboutAClone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		template, clone := stranger(1), stranger(2)
		l.wantAdopted(template)
		l.apply()
		blocks := l.spec.Instances
		l.spec.Instances = nil
		l.apply()
		l.spec.Instances = blocks
		warning := func() string {
			p, _, err := l.c.Plan(t.Context(), new(l.copySpec()),
				plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.old1"}}})
			l.must(err)
			return messageOf(p.Warnings, plan.CodeClone)
		}
		if got := warning(); got != "" {
			t.Errorf("without a clone: %s", got)
		}
		base, pool := template.Disks[0].Path, l.poolOfFile(clone.Disks[0].Path)
		_, err := l.world.OpenDirect("kvm1").CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{
			Name: "old2.qcow2", Format: "qcow2", Bytes: 10 << 30, BackingPath: base, BackingFormat: "qcow2",
		})
		l.must(err)
		l.defineByHand(clone)
		if got := warning(); !strings.Contains(got, clone.Name+" on kvm1") || !strings.Contains(got, base) {
			t.Errorf("with a clone: %q", got)
		}
	})
}

// Its owner boots it from a smaller disk. More memory must not make that disk as large as the one before.
func TestResizeGrowsNoDiskThatThePlanDidNotName(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		l.spec.Instances[0].State = spec.Stopped
		l.apply()
		def.Disks[0].Path = "/srv/vms/small.qcow2"
		h, pool := l.world.OpenDirect("kvm1"), l.poolOfFile(def.Disks[0].Path)
		_, err := h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{Name: "small.qcow2", Format: "qcow2", Bytes: 1 << 30})
		l.must(err)
		l.defineByHand(def)
		l.spec.Flavors = []spec.Flavor{{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 2048, Disk: 10240}}
		if ops := l.plan().Operations; len(ops) != 2 || !slices.Equal(ops[1].After, []string{ops[0].ID}) {
			t.Errorf("the resize doesn't wait for the stamp: %+v", ops)
		}
		l.apply()
		if v, err := h.GetVolume(t.Context(), pool, "small.qcow2"); err != nil || v.Bytes != 1<<30 ||
			l.domainOf(def).MemoryMiB != 2048 {
			t.Errorf("the disk is %+v (%v)\n%s", v, err, l.dump())
		}
	})
}

func TestMistypedRemovedBlockTerminatesNoAdoptedGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantAdopted(stranger(1))
		l.apply()
		l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old_1"}}
		if p := l.plan(); p.Blocked() == nil || !strings.Contains(p.Blocked().Summary, "keeps no guest") {
			t.Errorf("not blocked: %+v", p)
		}
		l.spec.Removed = nil
		if p := l.plan(); p.Blocked() != nil || !strings.Contains(fmt.Sprint(p.Warnings), "removed { from = instance.old1 }") {
			t.Errorf("without a removed block: %+v", p)
		}
	})
}

func TestAdoptedGuestWithoutItsStampIsTerminated(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := strangerWithOneDisk()
		l.wantAdopted(def)
		l.apply()
		l.must(l.world.OpenDirect("kvm1").SetStamp(t.Context(), def.UUID, hypervisor.Stamp{}))
		l.spec.Instances = nil
		l.apply()
		l.checkConverged()
	})
}

// A host that was away has a definition from before the guest was given back and adopted again.
func TestGuestThatIsAdoptedAgainOutranksItsOldDefinitions(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		blocks, old := l.spec.Instances, l.domainOf(def).Definition
		l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
		l.apply()
		l.spec.Instances, l.spec.Removed = blocks, nil
		l.apply()
		old.Stamp.Generation++
		if l.instanceOf(def).Generation <= old.Stamp.Generation {
			t.Errorf("an abandoned migration may have left generation %d\n%s", old.Stamp.Generation, l.dump())
		}
		l.checkConverged()
	})
}

// Its owner defines the guest anew while a migration is interrupted. No plan can stamp it while that is open.
func TestStampThatIsLostDuringAMigrationComesBack(t *testing.T) {
	for _, step := range []string{"look", "define", "moved", "start", "clean"} {
		t.Run(step, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				def := stranger(1)
				def.Disks = def.Disks[:1]
				l.wantAdopted(def)
				l.apply()
				l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true}}
				l.interruptBefore(step)
				for _, d := range l.world.Truth().Domains {
					if d.Host == "kvm1" || step != "moved" {
						l.must(l.world.OpenDirect(d.Host).SetStamp(t.Context(), d.UUID, hypervisor.Stamp{}))
					}
				}
				l.resumeWork()
				l.apply()
				if p := l.plan(); !p.Empty() || len(p.Errors) > 0 || l.runningTotal() != 1 {
					t.Errorf("%+v %+v\n%s", p.Changes, p.Errors, l.dump())
				}
			})
		})
	}
}

// After the move, its owner defines the guest on the source again and works there.
func TestSourceThatIsDefinedAnewAfterTheMoveIsLeftAlone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		def.Disks = def.Disks[:1]
		l.wantAdopted(def)
		l.apply()
		l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true}}
		l.interruptBefore("start")
		l.must(l.world.OpenDirect("kvm1").DefineDomain(t.Context(), def))
		l.workByHand("kvm1", def.UUID, 7)
		l.resumeWork()
		if on := l.runningByHost(); on["kvm1"] != 1 || on["kvm2"] != 0 {
			t.Errorf("guests run on %v\n%s", on, l.dump())
		}
	})
}
