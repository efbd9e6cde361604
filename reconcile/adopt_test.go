package reconcile_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

func TestAdoptionChangesOnlyTheStamp(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		before := f.domainOf(def)
		p := f.plan()
		if len(p.Errors) > 0 || p.Summary.Interrupt > 0 || p.Summary.Create > 0 ||
			!slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Action == plan.ActAdopt }) {
			t.Fatalf("the plan: %+v", p)
		}
		f.apply()
		f.checkConverged()
		after := f.domainOf(def)
		if after.Stamp == nil || !after.Stamp.Adopted {
			t.Fatalf("the stamp: %+v", after.Stamp)
		}
		after.Stamp, after.Definition.Stamp, after.Digest = nil, hypervisor.Stamp{}, ""
		if !reflect.DeepEqual(after, before) {
			t.Errorf("adopted:\n%+v\nbefore:\n%+v", after, before)
		}
		if h, _ := f.rec.State().Hosts.Get("host.kvm1"); h.Used.MemoryMiB+h.Inventory.Foreign.MemoryMiB != 1024 {
			t.Errorf("its memory counts as %+v and as foreign %+v", h.Used, h.Inventory.Foreign)
		}
		f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
		f.apply()
		f.checkConverged()
		if back := f.domainOf(def); !reflect.DeepEqual(back, before) {
			t.Errorf("given back:\n%+v\nbefore:\n%+v", back, before)
		}
	})
}

func TestAdoptionRefusals(t *testing.T) {
	block := func(f *fleet) *spec.Instance { return &f.spec.Instances[0] }
	for says, edit := range map[string]func(*fleet){
		"no host has a domain": func(f *fleet) { block(f).Adopt = &spec.Adopt{UUID: stranger(9).UUID} },
		`state = "running"`:    func(f *fleet) { block(f).State = spec.Stopped },
		`ram = "1024MiB"`:      func(f *fleet) { f.spec.Flavors = []spec.Flavor{{Address: "flavor.small", VCPUs: 1, RAM: 2048}} },
		"is not in the spec":   func(f *fleet) { block(f).Flavor = "flavor.none" },
		"host = host.kvm1":     func(f *fleet) { block(f).Host = "host.kvm2" },
		"No interface fits":    func(f *fleet) { block(f).NICs[0].MAC = "52:54:00:99:99:99" },
		`model of nic0`:        func(f *fleet) { block(f).NICs[0].Model = "virtio" },
		"defined on kvm1, kvm2": func(f *fleet) {
			f.must(f.world.OpenDirect("kvm2").DefineDomain(f.t.Context(), stranger(1)))
		},
		"has its disk /data/old1.img too": func(f *fleet) {
			twin := stranger(2)
			twin.Disks[1] = stranger(1).Disks[1]
			f.defineByHand(twin)
		},
		"belongs to cluster other": func(f *fleet) {
			f.must(f.world.OpenDirect("kvm1").SetStamp(f.t.Context(), stranger(1).UUID, hypervisor.Stamp{Cluster: "other"}))
		},
	} {
		t.Run(says, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantAdopted(stranger(1))
				edit(f)
				p := f.plan()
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
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantAdopted(stranger(1))
				f.apply()
				edit(&f.spec.Instances[0])
				if p := f.plan(); p.Blocked() == nil {
					t.Errorf("not blocked: %+v", p)
				}
			})
		})
	}
}

func TestGuestThatChangesAfterThePlanIsLeftAlone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantAdopted(stranger(1), stranger(2))
		f.kill()
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Instance == "instance.old1" && step == "look" && when == operation.Before {
				changed := stranger(1)
				changed.VCPUs = 2
				if err := f.world.OpenDirect("kvm1").DefineDomain(t.Context(), changed); err != nil {
					t.Error(err)
				}
			}
		}
		f.startController()
		f.apply()
		if _, recorded := f.rec.State().Instances.Get("instance.old1"); recorded ||
			f.domainOf(stranger(1)).Stamp != nil || f.domainOf(stranger(2)).Stamp == nil {
			t.Errorf("the changed one must be left, the other adopted\n%s", f.dump())
		}
	})
}

// Its owner takes an external snapshot and defines the domain from a file of their own, which has no stamp.
func TestAdoptedGuestFollowsItsOwnersEdits(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		f.spec.Instances[0].State = spec.Stopped
		f.apply()
		def.Disks[0].Path = "/srv/vms/old1.snap1"
		f.defineByHand(def)
		f.spec.Instances[0].State = spec.Running
		f.grow()
		f.spec.Flavors[1].Swap, f.spec.Flavors[1].Ephemeral = 0, 0
		f.apply()
		in, _ := f.rec.State().Instances.Get("instance.old1")
		d := f.domainOf(def)
		if in.Disks[0].Path != def.Disks[0].Path || d.Disks[0] != def.Disks[0].Path || len(d.Disks) != 3 ||
			len(d.MACs) != 2 || d.Stamp == nil || d.Power != hypervisor.PowerRunning ||
			d.MemoryMiB != int64(f.spec.Flavors[1].RAM) {
			t.Errorf("recorded %+v, on the host %+v\n%s", in.Disks, d, f.dump())
		}
		if p := f.plan(); !p.Empty() {
			t.Errorf("the next plan: %+v", p)
		}
	})
}

func TestDiskThatChangesAfterThePlanIsNotTrashed(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		f.spec.Instances[0].State = spec.Stopped
		f.apply()
		f.stop() // The controller still approves, and carries nothing out.
		synctest.Wait()
		f.spec.Instances = nil
		f.approve()
		def.Disks[1].Path, def.Stamp = "/data/other.img", *f.domainOf(def).Stamp
		def.Stamp.Adopted = false // which lets the simulated host take the definition whole
		f.defineByHand(def)
		f.kill()
		f.startController()
		time.Sleep(time.Minute)
		if f.rec.State().Trash.Len() > 0 || !strings.Contains(f.dump(), "/data/other.img, which the plan didn't know") {
			t.Errorf("it was terminated\n%s", f.dump())
		}
	})
}

func TestTerminatedAdoptedGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		blocks := f.spec.Instances
		f.spec.Instances = nil
		f.apply()
		wanted := f.copySpec()
		p, _, err := f.c.Plan(t.Context(), &wanted,
			plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.old1"}}})
		if err != nil || !strings.Contains(fmt.Sprint(p.Errors), `adopt { uuid = "`+def.UUID+`" }`) {
			t.Fatalf("without its block: %+v (%v)", p, err)
		}
		f.spec.Instances = blocks
		if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), "novaplan undelete") {
			t.Fatalf("with its block back: %+v", p)
		}
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.old1"})(f)
		f.apply()
		f.checkConverged()
		if d := f.domainOf(def); d.Power != hypervisor.PowerRunning || len(d.Disks) != 3 || len(d.MACs) != 2 {
			t.Fatalf("undeleted: %+v", d)
		}

		f.spec.Instances = nil
		f.apply()
		clone, h := stranger(2), f.world.OpenDirect("kvm1")
		_, err = h.CreateVolume(t.Context(), f.poolOfFile(clone.Disks[0].Path), hypervisor.VolumeSpec{
			Name: "old2.qcow2", Format: "qcow2", Bytes: 10 << 30, BackingPath: def.Disks[0].Path, BackingFormat: "qcow2",
		})
		f.must(err)
		f.defineByHand(clone)
		time.Sleep(48 * time.Hour)
		if err := f.c.Housekeeping(t.Context()); !strings.Contains(fmt.Sprint(err), "on kvm1 uses it") ||
			!f.fileIsThere(def.Disks[0].Path) {
			t.Fatalf("with a clone on its disk: %v", err)
		}
		f.must(h.UndefineDomain(t.Context(), clone.UUID))
		f.must(h.DeleteVolume(t.Context(), f.poolOfFile(clone.Disks[0].Path), "old2.qcow2"))
		f.passDays(1)
		if f.fileIsThere(def.Disks[0].Path) || f.fileIsThere(def.Disks[1].Path) || !f.fileIsThere(def.Disks[2].Path) {
			t.Errorf("its disks must be gone and the ISO file kept: %+v", f.world.Truth().Disks)
		}
	})
}

func TestLostAdoptedGuestIsDefinedAsItWas(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		f.loseDomains()
		f.apply()
		f.checkConverged()
		if d := f.domainOf(def); d.Name != def.Name || len(d.Disks) != 3 || len(d.MACs) != 2 {
			t.Errorf("restored: %+v", d)
		}
	})
}

func TestDrainNamesAdoptedGuestThatCannotLeave(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		tied := stranger(1)
		tied.Disks[1].Path = "/dev/vg0/data"
		f.wantAdopted(tied)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), "block device /dev/vg0/data") {
			t.Errorf("the plan: %+v", p)
		}
	})
}

func TestAdoptedGuestWithBlockDeviceIsNotEvacuated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		tied := stranger(1)
		tied.Disks = []hypervisor.Disk{tied.Disks[0], {Path: "/dev/sdb", Format: "raw", Role: hypervisor.DiskData}}
		f.wantAdopted(tied)
		f.apply()
		f.killHost(1)
		if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Warnings), "block device /dev/sdb") {
			t.Errorf("the plan: %+v", p)
		}
	})
}

func TestTemplateOfCloneOnAnotherHostIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		template, clone, h := stranger(1), stranger(2), f.world.OpenDirect("kvm2")
		f.wantAdopted(template)
		f.apply()
		f.spec.Instances = nil
		f.apply()
		pool := f.poolOfFile(clone.Disks[0].Path)
		_, err := h.EnsurePool(t.Context(), pool)
		f.must(err)
		_, err = h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{
			Name: "old2.qcow2", Format: "qcow2", Bytes: 10 << 30, BackingPath: template.Disks[0].Path, BackingFormat: "qcow2",
		})
		f.must(errors.Join(err, h.DefineDomain(t.Context(), clone)))
		time.Sleep(48 * time.Hour)
		if err := f.c.Housekeeping(t.Context()); err == nil || !f.fileIsThere(template.Disks[0].Path) {
			t.Errorf("with a clone on kvm2: %v", err)
		}
	})
}

func TestUndeleteWarnsAboutAClone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		template, clone := stranger(1), stranger(2)
		f.wantAdopted(template)
		f.apply()
		blocks := f.spec.Instances
		f.spec.Instances = nil
		f.apply()
		f.spec.Instances = blocks
		warning := func() string {
			p, _, err := f.c.Plan(t.Context(), new(f.copySpec()),
				plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.old1"}}})
			f.must(err)
			return messageOf(p.Warnings, plan.CodeClone)
		}
		if got := warning(); got != "" {
			t.Errorf("without a clone: %s", got)
		}
		base, pool := template.Disks[0].Path, f.poolOfFile(clone.Disks[0].Path)
		_, err := f.world.OpenDirect("kvm1").CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{
			Name: "old2.qcow2", Format: "qcow2", Bytes: 10 << 30, BackingPath: base, BackingFormat: "qcow2",
		})
		f.must(err)
		f.defineByHand(clone)
		if got := warning(); !strings.Contains(got, clone.Name+" on kvm1") || !strings.Contains(got, base) {
			t.Errorf("with a clone: %q", got)
		}
	})
}

// Its owner boots it from a smaller disk. More memory must not make that disk as large as the one before.
func TestResizeGrowsNoDiskThatThePlanDidNotName(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		f.spec.Instances[0].State = spec.Stopped
		f.apply()
		def.Disks[0].Path = "/srv/vms/small.qcow2"
		h, pool := f.world.OpenDirect("kvm1"), f.poolOfFile(def.Disks[0].Path)
		_, err := h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{Name: "small.qcow2", Format: "qcow2", Bytes: 1 << 30})
		f.must(err)
		f.defineByHand(def)
		f.spec.Flavors = []spec.Flavor{{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 2048, Disk: 10240}}
		if ops := f.plan().Operations; len(ops) != 2 || !slices.Equal(ops[1].After, []string{ops[0].ID}) {
			t.Errorf("the resize doesn't wait for the stamp: %+v", ops)
		}
		f.apply()
		if v, err := h.GetVolume(t.Context(), pool, "small.qcow2"); err != nil || v.Bytes != 1<<30 ||
			f.domainOf(def).MemoryMiB != 2048 {
			t.Errorf("the disk is %+v (%v)\n%s", v, err, f.dump())
		}
	})
}

func TestMistypedRemovedBlockTerminatesNoAdoptedGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantAdopted(stranger(1))
		f.apply()
		f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old_1"}}
		if p := f.plan(); p.Blocked() == nil || !strings.Contains(p.Blocked().Summary, "keeps no guest") {
			t.Errorf("not blocked: %+v", p)
		}
		f.spec.Removed = nil
		if p := f.plan(); p.Blocked() != nil || !strings.Contains(fmt.Sprint(p.Warnings), "removed { from = instance.old1 }") {
			t.Errorf("without a removed block: %+v", p)
		}
	})
}

func TestAdoptedGuestWithoutItsStampIsTerminated(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := strangerWithOneDisk()
		f.wantAdopted(def)
		f.apply()
		f.must(f.world.OpenDirect("kvm1").SetStamp(t.Context(), def.UUID, hypervisor.Stamp{}))
		f.spec.Instances = nil
		f.apply()
		f.checkConverged()
	})
}

// A host that was away has a definition from before the guest was given back and adopted again.
func TestGuestThatIsAdoptedAgainOutranksItsOldDefinitions(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		blocks, old := f.spec.Instances, f.domainOf(def).Definition
		f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
		f.apply()
		f.spec.Instances, f.spec.Removed = blocks, nil
		f.apply()
		old.Stamp.Generation++
		if f.instanceOf(def).Generation <= old.Stamp.Generation {
			t.Errorf("an abandoned migration may have left generation %d\n%s", old.Stamp.Generation, f.dump())
		}
		f.checkConverged()
	})
}

// Its owner defines the guest anew while a migration is interrupted. No plan can stamp it while that is open.
func TestStampThatIsLostDuringAMigrationComesBack(t *testing.T) {
	for _, step := range []string{"look", "define", "moved", "start", "clean"} {
		t.Run(step, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				def := stranger(1)
				def.Disks = def.Disks[:1]
				f.wantAdopted(def)
				f.apply()
				f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true}}
				f.interruptBefore(step)
				for _, d := range f.world.Truth().Domains {
					if d.Host == "kvm1" || step != "moved" {
						f.must(f.world.OpenDirect(d.Host).SetStamp(t.Context(), d.UUID, hypervisor.Stamp{}))
					}
				}
				f.resumeWork()
				f.apply()
				if p := f.plan(); !p.Empty() || len(p.Errors) > 0 || f.runningTotal() != 1 {
					t.Errorf("%+v %+v\n%s", p.Changes, p.Errors, f.dump())
				}
			})
		})
	}
}

// After the move, its owner defines the guest on the source again and works there.
func TestSourceThatIsDefinedAnewAfterTheMoveIsLeftAlone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		def.Disks = def.Disks[:1]
		f.wantAdopted(def)
		f.apply()
		f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true}}
		f.interruptBefore("start")
		f.must(f.world.OpenDirect("kvm1").DefineDomain(t.Context(), def))
		f.workByHand("kvm1", def.UUID, 7)
		f.resumeWork()
		if on := f.runningByHost(); on["kvm1"] != 1 || on["kvm2"] != 0 {
			t.Errorf("guests run on %v\n%s", on, f.dump())
		}
	})
}
