package reconcile_test

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func (l *lab) trashedFiles() (files []string) {
	for _, trash := range l.rec.State().Trash.All() {
		for _, d := range trash.Files() {
			files = append(files, d.Path)
		}
	}
	return files
}

func (l *lab) checkRefused(p *plan.Plan, want string) {
	l.t.Helper()
	if len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Summary, want) {
		l.t.Errorf("the plan's errors are %+v, want %q", p.Errors, want)
	}
}

// A copy that the host was told to use may hold the newest data, or be out of date.
func TestGuestRunsOnTheOldFileAfterASwitch(t *testing.T) {
	for power, method := range map[spec.Power]string{spec.Running: "PivotDisk", spec.Stopped: "RepointDisks"} {
		inLab(t, func(t *testing.T, l *lab) {
			withOtherPool(power)(l)
			l.spec.Volumes[0].Pool = "pool.vms"
			l.world.Inject(sim.Fault{Kind: sim.Drop, Method: method})
			l.apply()
			l.kill()
			l.world.ClearFaults("*")
			h, uuid, before := l.world.OpenDirect("kvm1"), l.world.Truth().Domains[0].UUID, l.filesOn("kvm1")
			if power == spec.Running {
				l.must(h.DestroyDomain(t.Context(), uuid))
			}
			l.must(h.StartDomain(t.Context(), uuid))
			if power == spec.Stopped {
				l.must(h.DestroyDomain(t.Context(), uuid))
			}
			l.startController()
			time.Sleep(time.Hour)
			l.apply()
			l.checkVolumes()
			in, _ := l.vm(0)
			now, trashed := in.AttachedVolumes()[0].Path, l.trashedFiles()
			if slices.Contains(before, now) || len(trashed) != 2 || !l.fileIsThere(trashed[0]) ||
				!l.fileIsThere(trashed[1]) {
				t.Errorf("%s: it uses %s, and the trash has %v\n%s", power, now, trashed, l.dump())
			}
		})
	}
}

func TestDefinitionNamesAMovedDiskAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withAdoptedOverlay(spec.Stopped)(l)
		l.apply()
		l.spec.Instances[0].Pool = "pool.vms"
		l.apply()
		def := stranger(1)
		l.must(l.world.OpenDirect("kvm1").RepointDisks(t.Context(), def.UUID,
			[]hypervisor.DiskRename{{From: l.domainOf(def).Disks[1], To: def.Disks[1].Path}}))
		l.checkRefused(l.plan(), "/data/old1.img, which was replaced")
		l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
		l.checkRefused(l.plan(), "/data/old1.img, which was replaced") // Only the record knows its disks.
		in, h := l.instanceOf(def), l.world.OpenDirect("kvm1")
		l.must(h.StartDomain(t.Context(), def.UUID))
		l.must(h.RepointDisks(t.Context(), def.UUID,
			[]hypervisor.DiskRename{{From: def.Disks[1].Path, To: in.Disks[1].Path}}))
		l.checkRefused(l.plan(), "runs on /data/old1.img, which was replaced")
	})
}

func TestTakeoverBetweenPivotAndStamp(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withOtherPool(spec.Running)(l)
		l.spec.Instances[0].Pool = "pool.other"
		l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "SetStamp"})
		l.apply()
		l.loseRecord()
		l.world.ClearFaults("*")
		l.takeover()
		in, _ := l.vm(0)
		for _, d := range in.Disks {
			if !slices.Contains(l.world.Truth().Domains[0].Disks, d.Path) || in.PoolOf(d).Path != path.Dir(d.Path) {
				t.Errorf("it is recorded with %s in %v\n%s", d.Path, in.PoolOf(d), l.dump())
			}
		}
	})
}

func TestTravelledVolumeGoesToTheTrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.applyOnFirst()
		in, _ := l.vm(0)
		drainFirst(l)
		l.apply()
		if old := in.AttachedVolumes()[0].Path; !slices.Equal(l.trashedFiles(), []string{old}) || !l.fileIsThere(old) {
			t.Errorf("the trash has %v, and the source %v", l.trashedFiles(), l.filesOn("kvm1"))
		}
		l.passDays(2)
		l.checkConverged()
		l.checkVolumes()
	})
}

// The file appears between the look at its name and its creation.
func TestLoserOfANameLeavesTheFile(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withAdoptedOverlay(spec.Running)(l)
		l.kill()
		file, made := stranger(1).Disks[0].Path, make(chan error, 1)
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step != "prepare" || when != operation.Before {
				return
			}
			l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: 2 * time.Second, Times: 1})
			time.AfterFunc(time.Second, func() {
				_, err := l.world.OpenDirect("kvm2").CreateVolume(t.Context(), l.poolOfFile(file),
					hypervisor.VolumeSpec{Name: path.Base(file), Format: "raw", Bytes: 10 << 30})
				made <- err
			})
		}
		l.startController()
		drainFirst(l)
		l.apply()
		l.must(<-made)
		if !slices.Contains(l.filesOn("kvm2"), file) || l.domainOf(stranger(1)).Host != "kvm1" {
			t.Errorf("the destination has %v\n%s", l.filesOn("kvm2"), l.dump())
		}
	})
}

func TestRestoreSparesAProtectedVolume(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withBackups(l)
		l.spec.Volumes[0].Lifecycle.PreventDestroy = true
		l.apply()
		l.do(backUp)
		wanted := l.copySpec()
		p, _, err := l.c.Plan(t.Context(), &wanted, plan.Options{Asks: []plan.Ask{restoreLatest}})
		l.must(err)
		l.checkRefused(p, "has prevent_destroy")
	})
}

func TestBackupFolderIsNotMounted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withBackups(l)
		l.do(backUp)
		dir := filepath.Join(l.opts.Backups.Root, "daily")
		l.must(os.Rename(dir, dir+".away"))
		l.do(backUp)
		if got := l.lastOperation(state.TakeSnapshot).Error; !strings.Contains(got, "mount it") {
			t.Fatalf("the backup ends with %q", got)
		}
		in, _ := l.vm(0)
		l.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: l.rec.State().BackupsOf(in.UUID)[0].Address()})
		if l.do(backUp); l.kindsOfBackups() != "FF FF" {
			t.Errorf("the backups are %q, want the unseen one and a new one\n%s", l.kindsOfBackups(), l.dump())
		}
	})
}

// The record's document names the former files until the domain is inspected again.
func TestAdoptedGuestIsLostRightAfterItsDisksMoved(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withAdoptedOverlay(spec.Running)(l)
		l.apply()
		l.spec.Instances[0].Pool = "pool.vms"
		l.apply()
		want := l.domainOf(stranger(1)).Disks
		l.loseDomains()
		l.apply()
		l.checkConverged()
		if got := l.domainOf(stranger(1)).Disks; !slices.Equal(got, want) || got[1] == stranger(1).Disks[1].Path {
			t.Errorf("it has %v, want %v", got, want)
		}
	})
}

// A definition from before a rebuild takes effect late. A shelve then stops the guest, fails, and would start it again.
func TestUndoStartsNoGuestOnAFormerDisk(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		in, host := l.vm(0)
		old := l.definitionOf(in.UUID)
		l.do(plan.Ask{Action: plan.AskRebuild, Instance: in.Address})
		want := l.workByHand(l.hostName(in.Host), in.UUID, 7)
		l.setPower(spec.Shelved)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume"})
		l.approveThen(func() { l.must(l.openHost(host).DefineDomain(t.Context(), old)) })
		time.Sleep(10 * time.Minute)
		if l.lastOperation(state.Shelve).Phase != state.Failed || l.runningTotal() > 0 {
			t.Fatalf("it runs, or was shelved\n%s", l.dump())
		}
		l.setPower(spec.Running)
		l.apply()
		l.checkGuestSees(in.Address, want)
	})
}

// A host that was dead keeps the definition that a guest had before its disks changed.
func TestOldDefinitionOfATerminatedGuestIsNotAdopted(t *testing.T) {
	tier.Of(t, tier.CI)
	inLab(t, func(t *testing.T, l *lab) {
		withAdoptedOverlay(spec.Stopped)(l)
		l.apply()
		l.spec.Instances[0].Pool = "pool.vms"
		l.apply()
		block := l.spec.Instances
		l.spec.Instances = nil
		l.apply()
		l.must(l.world.OpenDirect("kvm1").DefineDomain(t.Context(), stranger(1)))
		l.spec.Instances = block
		l.checkRefused(l.plan(), "terminated with other disks")
	})
}
