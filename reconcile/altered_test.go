package reconcile_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// checkFindings checks the kinds of drift that a fresh observation shows.
func (f *fleet) checkFindings(want ...drift.Kind) (messages string) {
	f.t.Helper()
	st := f.rec.State()
	seen, err := f.c.Observe(f.t.Context(), nil)
	f.must(err)
	var got []drift.Kind
	for _, h := range f.spec.Hosts {
		for _, found := range (drift.Baseline{
			State: st, Before: st, Files: func(state.Pool) state.State { return st }, Shared: seen,
			Instance: func(string) (spec.Address, bool) { return "", false }, Ended: func(string) bool { return false },
		}).At(h.Address, seen.Hosts[h.Address]) {
			got, messages = append(got, found.Kind), messages+found.Message+"\n"
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the findings are %v, want %v:\n%s", got, want, messages)
	}
	return messages
}

// growByHand gives the guest's two disks these sizes in MiB.
func (f *fleet) growByHand(sizes ...int64) {
	in := f.only()
	for n, d := range in.BackedUpDisks() {
		f.must(f.world.ResizeFiles(f.hostName(in.Host), d.Path, sizes[n]<<20))
	}
}

// withGuest runs a test on two hosts, for a guest on kvm1 of each of these kinds; see guests.
func withGuest(t *testing.T, test func(*fleet), kinds ...string) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, guests[kind].shared)
				f.startController()
				defer func() { f.kill() }()
				guests[kind].setup(f)
				test(f)
			})
		})
	}
}

func TestResizedByHandIsSeenAndKept(t *testing.T) {
	withGuest(t, func(f *fleet) {
		want := f.writeAll(1)
		f.growByHand(20000, 2000)
		f.checkFindings(drift.Size, drift.Size)
		f.checkWarns("20000 MiB instead of 10240 MiB", `disk = "20000MiB" in flavor.small`, `size = "2000MiB"`)
		f.spec.Flavors = slices.Clone(f.spec.Flavors)
		f.spec.Flavors[0].Disk, f.spec.Volumes[0].Size = 20000, 2000
		f.apply()
		f.checkClean()
		f.checkSees("after the edit", want)
		f.checkRealSizes("the edit", 20000, 2000)

		f.growByHand(15000, 2000)
		f.checkFindings(drift.Size)
		f.checkWarns("shrunk", "blockresize", " 20000M")
		f.growByHand(20000, 2000)
		volume := f.only().AttachedVolumes()[0]
		f.spec.Instances[0].Attach = nil
		f.apply()
		f.must(f.world.ResizeFiles("kvm1", volume.Path, 3000<<20))
		f.checkFindings(drift.Size)
		f.checkWarns(`size = "3000MiB"`)
	}, "local", "shared")
}

func TestResizedByHandIsFollowedIfAdopted(t *testing.T) {
	withGuest(t, func(f *fleet) {
		f.must(f.world.ResizeFiles("kvm1", f.only().Disks[0].Path, 50000<<20))
		f.checkFindings()
		if f.apply(); f.only().Disks[0].Bytes != 50000<<20 {
			t.Errorf("the record has %+v", f.only().Disks)
		}
		f.checkPlanEmpty()
	}, "adopted")
}

func TestResizedByHandSurvivesRecovery(t *testing.T) {
	withGuest(t, func(f *fleet) {
		f.spec.Instances[0].OnHostLoss = spec.LossRestore
		f.apply()
		f.growByHand(20000, 2000)
		want := f.writeAll(1)
		check := func(when string) {
			f.t.Helper()
			f.checkSees("after "+when, want)
			f.checkRealSizes(when, 20000, 2000)
		}
		f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "pre", AllDisks: true})
		f.writeAll(2)
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "pre"})
		check("the snapshot's restore")
		f.do(backUp)
		f.writeAll(3)
		f.do(restoreLatest)
		check("the restore")
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		check("the live migration")
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		check("the cold migration")
		f.evacuateFirst()
		time.Sleep(10 * time.Minute)
		check("the evacuation")
	}, "local", "shared")
}

func TestResizedByHandSurvivesShelving(t *testing.T) {
	withGuest(t, func(f *fleet) {
		f.growByHand(20000, 2000)
		want := f.writeAll(1)
		for _, power := range []spec.Power{spec.Shelved, spec.Running} {
			f.setPower(power)
			f.apply()
		}
		f.checkSees("after the unshelve", want)
		f.checkRealSizes("the unshelve", 20000, 2000)
		f.checkFindings(drift.Size, drift.Size)
	}, "shared")
}

func TestDeletedImageIsPutBack(t *testing.T) {
	reboot := plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}
	withGuest(t, func(f *fleet) {
		want := f.writeAll(1)
		for _, pattern := range []string{"np-image-*.qcow2", "np-image-*", "np-image-*.qcow2"} {
			f.deleteByHand(pattern)
			f.checkFindings(drift.Image)
			f.do(reboot)
			f.checkClean()
			f.checkSees("after the reboot", want)
		}
		f.deleteByHand("np-image-*.ok") // The image is still whole.
		f.checkClean()
		f.do(reboot)
		f.deleteByHand("*-config-*")
		f.checkFindings(drift.Disk)
		f.apply()
		f.checkClean()

		instances := f.spec.Instances // Nothing looks at a disk in the trash, so its start has to.
		f.spec.Instances = nil
		f.apply()
		f.deleteByHand("np-image-*.qcow2")
		f.spec.Instances = instances
		f.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})
		f.apply()
		f.checkSees("after the undelete", want)
		f.checkConverged()
	}, "local", "shared")
}

func TestDeletedSparseImageIsPutBackAfterItHasGotAChecksum(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.spec.Images[0].Checksum, f.spec.Images[0].Digest = "", "sha256:"+strings.Repeat("1", 52)+spec.SparseMark
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.spec.Images[0].Checksum = "sha256:" + strings.Repeat("2", 64)
		f.apply()
		f.deleteByHand("np-image-*.qcow2")
		f.checkFindings(drift.Image)
		f.apply()
		f.checkClean()
	})
}

// The matrix can't take this scenario, because nobody can start its guests by hand.
func TestKillAtEachStepOfPuttingASharedImageBack(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	killAtEach(t, scenario{"", true, stoppedGuests, func(f *fleet) {
		f.deleteByHand("np-image-*.qcow2")
		f.setPower(spec.Running)
	}, 3}, (*fleet).checkConverged)
}

func TestDeletedImageThatIsHalfBackStartsNoGuest(t *testing.T) {
	withGuest(t, func(f *fleet) {
		want := f.writeAll(1)
		f.deleteByHand("np-image-*.qcow2")
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Times: 1})
		f.apply()
		f.checkFindings(drift.Image)
		f.evacuateFirst()
		time.Sleep(10 * time.Minute)
		f.checkSees("after the evacuation", want)
		if violations := f.world.Truth().Violations; len(violations) > 0 {
			t.Error(violations)
		}
	}, "shared")
}

// breakingUploads is a host whose uploads end after the first kilobyte.
type breakingUploads struct{ hypervisor.Host }

func (h breakingUploads) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, content io.Reader, size int64, progress func(int64),
) error {
	return h.Host.UploadVolume(ctx, pool, name, io.LimitReader(content, 1024), size, progress)
}

// The comparison of a replica puts an image back too, and no operation tells of that.
func TestUndoStartsNoGuestOnAnImageThatIsHalfBack(t *testing.T) {
	tier.Of(t, tier.CI)
	withGuest(t, func(f *fleet) {
		want := f.writeAll(1)
		base := f.images()[0]
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})(f)
		f.interruptBefore("define")
		op := f.rec.State().Running()[0]
		f.deleteByHand("np-image-*.qcow2")
		at := disk.Named(op.From, hypervisor.Pool{Path: path.Dir(base)}, path.Base(base))
		digest, _ := disk.KeyOf(at.Name)
		err := f.opts.Images.PutBack(f.t.Context(), breakingUploads{f.world.OpenDirect(op.From.Short())}, at,
			disk.Original{Digest: digest, Image: &f.spec.Images[0]}, nil)
		if err == nil {
			f.t.Error("the image is whole")
		}
		_, err = f.rec.Propose(f.t.Context(), state.Command{
			Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
		})
		f.must(err)
		f.startController()
		time.Sleep(10 * time.Minute)
		f.checkSees("after the undo", want)
		if violations := f.world.Truth().Violations; len(violations) > 0 {
			f.t.Error(violations)
		}
	}, "local")
}

// editableSource is a small simulated image whose digest is real, until somebody edits the file.
type editableSource struct{ edited *bool }

func (s editableSource) Fetch(ctx context.Context, image spec.Image, progress disk.Progress) (disk.File, error) {
	file, err := disk.Simulated{Size: 1 << 20}.Fetch(ctx, image, progress)
	if *s.edited {
		file.Digest = "sha256:" + strings.Repeat("e", 64)
	}
	return file, err
}

func TestDeletedImageComesFromAnotherHostOrKeepsItsGuestRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, source, sum := newFleet(t, 2, false), editableSource{new(false)}, sha256.New()
		file, _ := source.Fetch(t.Context(), f.spec.Images[0], nil)
		content, _ := file.Open(t.Context())
		_, _ = io.Copy(sum, content)
		f.spec.Images[0].Checksum = fmt.Sprintf("sha256:%x", sum.Sum(nil))
		f.opts.Images.(reconcile.Images).Source = source
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		*source.edited = true
		f.must(f.world.DeleteFiles("kvm1", "/srv/vms/np-image-*.qcow2"))
		f.apply()
		f.checkClean()

		f.deleteByHand("np-image-*.qcow2")
		f.do(plan.Ask{Action: plan.AskReboot, Instance: f.only().Address})
		if why := f.lastOperation(state.PutBack).Error; f.runningTotal() != 2 || !strings.Contains(why, "blockpull") {
			t.Errorf("%d guests run, and it says %q", f.runningTotal(), why)
		}
		f.checkFindings(drift.Image, drift.Image)
		*source.edited = false
		f.apply()
		f.checkClean()
	})
}

func TestDeletedDiskKeepsItsGuestRunning(t *testing.T) {
	withGuest(t, func(f *fleet) {
		f.deleteByHand("*-root-*")
		f.checkWarns("must not be stopped", "blockcopy")
		asks := []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm"}}
		p, _, err := f.c.Plan(f.t.Context(), new(f.copySpec()), plan.Options{Asks: asks})
		if f.must(err); p.Blocked() == nil || p.Blocked().Code != plan.CodeFileGone {
			t.Errorf("the reboot is planned with %+v", p.Errors)
		}
	}, "local", "shared")
}

// Only the guest's process keeps a deleted file alive, and the trash can't take it.
func TestNoCommandEndsAGuestThatRunsOnADeletedFile(t *testing.T) {
	for _, pattern := range []string{"*-root-g*", "*-volume*.qcow2"} {
		withWatchedFleet(t, 3, true, func(f *fleet) {
			asks, _ := f.prepareOneOffs()
			in, host := f.vm(0)
			f.must(f.world.DeleteFiles(fmt.Sprint("kvm", host), "/srv/vms/"+pattern))
			for _, a := range asks {
				if p := f.planAsk(a); p.Blocked() == nil || p.Blocked().Code != plan.CodeFileGone {
					t.Errorf("without %s, %+v is planned with %+v", pattern, a, p.Errors)
				}
			}
			f.must(f.openHost(host).DestroyDomain(f.t.Context(), in.UUID))
			if p := f.planAsk(plan.Ask{Action: plan.AskRestore, Instance: in.Address}); p.Blocked() != nil {
				t.Errorf("without %s, the guest can't be restored once it is off: %+v", pattern, p.Errors)
			}
		}, withVolume)
	}
}

func TestADeletedImageIsPutBackBeforeDisksAreReplaced(t *testing.T) {
	for i, n := 0, 1; i < n; i++ {
		withWatchedFleet(t, 2, false, func(f *fleet) {
			asks, _ := f.prepareOneOffs()
			n = len(asks)
			f.must(f.approveInForce(plan.Options{Asks: asks[:1]})) // Its root disk is an overlay again.
			f.must(f.world.DeleteFiles("kvm1", "/srv/vms/np-image-*.qcow2"))
			p := f.planAsk(asks[i])
			f.must(f.approveInForce(plan.Options{Asks: asks[i : i+1]}))
			first, last := f.lastOperation(state.PutBack), f.lastOperation(p.Operations[len(p.Operations)-1].Action)
			if first.Phase != state.Done || last.Phase != state.Done || !slices.Contains(last.After, first.ID) {
				t.Errorf("%+v\n%s", asks[i], f.dump())
			}
		}, withVolume)
	}
}

func TestRecordedStopSparesOnlyTheGuestThatRunsOnADeletedFile(t *testing.T) {
	for _, lost := range []string{"root", "volume", "image", "root during a backup"} {
		withWatchedFleet(t, 2, false, func(f *fleet) {
			in, host := f.vm(0)
			file := map[string]string{"volume": in.AttachedVolumes()[0].Path, "image": "/srv/vms/np-image-*.qcow2"}[lost]
			if lost == "root during a backup" {
				f.keepBackups()
				defer f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StreamDisks", After: 20 * time.Second})()
				f.asks = []plan.Ask{{Action: plan.AskBackup, Instance: in.Address}}
				f.approve()
				time.Sleep(time.Second)
				defer time.Sleep(time.Hour)
				if f.rec.State().Busy(in.Address) == nil {
					t.Fatal("the backup isn't running")
				}
			}
			f.must(f.world.DeleteFiles(fmt.Sprint("kvm", host), cmp.Or(file, in.Disks[0].Path)))
			var asks []plan.Ask
			for _, a := range []spec.Address{in.Address, "instance.vm[1]"} { // They are on different hosts.
				asks = append(asks, plan.Ask{Action: plan.AskStop, Instance: a, Record: true, Hard: true})
			}
			p, _, err := f.c.Plan(f.t.Context(), nil, plan.Options{Asks: asks})
			if f.must(err); p.Blocked() != nil || len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeFileGone ||
				len(p.Stops) != 1 || len(p.Operations) != 1 || p.Operations[0].Instance == in.Address {
				t.Errorf("%s: %d operations, and the errors %+v", lost, len(p.Operations), p.Errors)
			}
		}, withLocalPool, withVolume)
	}
}

func TestARefusedStopHoldsUpNoOtherRepair(t *testing.T) {
	withWatchedFleet(t, 2, false, func(f *fleet) {
		in, host := f.vm(0)
		name := fmt.Sprint("kvm", host)
		f.world.SetCondition(name, sim.Hung)
		f.must(f.approveInForce(plan.Options{Asks: []plan.Ask{{Action: plan.AskStop, Instance: in.Address, Record: true}}}))
		f.world.SetCondition(name, sim.Up)
		f.must(f.world.DeleteFiles(name, in.Disks[0].Path))
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(time.Hour)
		other, otherHost := f.vm(1)
		f.must(f.openHost(otherHost).DestroyDomain(f.t.Context(), other.UUID))
		time.Sleep(time.Hour)
		if f.runningTotal() != 4 || len(f.rec.State().RecordedStops()) != 1 {
			t.Errorf("%d guests run\n%s", f.runningTotal(), f.dump())
		}
	}, withLocalPool)
}

func TestLapsesAreSeen(t *testing.T) {
	inFleet(t, func(_ *testing.T, f *fleet) {
		f.spec.Networks[0].Bridge, f.spec.Networks[0].LibvirtNetwork = "", "default"
		f.world.SetStartup("kvm2", "default", sim.Manual) // No guest is there.
		f.wantInstances(1)
		f.applyOnFirst()
		f.checkClean()
		const virsh = "virsh -c sim://kvm1 "
		for _, c := range []struct {
			name    string
			startup sim.Startup
			kind    drift.Kind
			says    string
		}{
			{"default", sim.Manual, drift.Boot, virsh + "net-autostart default"},
			{"default", sim.Transient, drift.Boot, "net-define /dev/stdin && " + virsh + "net-autostart default"},
			{"default", sim.Inactive, drift.Network, virsh + "net-start default && " + virsh + "net-autostart default"},
			{"/srv/vms", sim.Manual, drift.Boot, virsh + "pool-autostart vms"},
		} {
			f.world.SetStartup("kvm1", c.name, c.startup)
			if found := f.checkFindings(c.kind); !strings.Contains(found, c.says) || strings.Contains(found, "gone") {
				t.Errorf("%s %s: %s", c.startup, c.name, found)
			}
			f.checkWarns(c.says)
			f.world.SetStartup("kvm1", c.name, sim.Autostart)
			f.checkClean()
		}
	})
}

// A new guest's upload must not take the name of a deleted image, where its remains would pass for that image.
func TestDeletedImageIsNotReplacedByAFailedUpload(t *testing.T) {
	withGuest(t, func(f *fleet) {
		want := f.writeAll(1)
		f.deleteByHand("np-image-*")
		second := f.spec.Instances[0]
		second.Address, second.Name, second.Attach, second.Backup = "instance.vn", "vn", nil, nil
		f.spec.Instances = append(slices.Clip(f.spec.Instances), second)
		heal := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		f.apply()
		heal()
		f.spec.Instances = f.spec.Instances[:1]
		f.checkFindings(drift.Image)
		f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})
		f.checkSees("after the reboot", want)
	}, "shared")
}

func TestConfigDriveThatIsHalfBackIsWrittenAtTheNextStart(t *testing.T) {
	withGuest(t, func(f *fleet) {
		f.deleteByHand("*-config-*")
		heal := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		f.apply()
		if heal(); !f.only().StaleDrive {
			t.Errorf("its drive counts as written\n%s", f.dump())
		}
	}, "local")
}
