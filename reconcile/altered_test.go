package reconcile_test

import (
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
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// deleteByHand deletes the files that match from the lab's pool, on every host that has some.
func (l *lab) deleteByHand(patterns ...string) {
	for _, h := range l.spec.Hosts {
		for _, pattern := range patterns {
			_ = l.world.DeleteFiles(h.Name, "/srv/vms/"+pattern)
		}
	}
}

// checkFindings checks the kinds of drift that a fresh observation shows.
func (l *lab) checkFindings(want ...drift.Kind) (messages string) {
	l.t.Helper()
	st := l.rec.State()
	seen, err := l.c.Observe(l.t.Context(), nil)
	l.must(err)
	var got []drift.Kind
	for _, h := range l.spec.Hosts {
		for _, f := range (drift.Baseline{
			State: st, Before: st, Files: func(state.Pool) state.State { return st }, Shared: seen,
			Instance: func(string) (spec.Address, bool) { return "", false }, Ended: func(string) bool { return false },
		}).At(h.Address, seen.Hosts[h.Address]) {
			got, messages = append(got, f.Kind), messages+f.Message+"\n"
		}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("the findings are %v, want %v:\n%s", got, want, messages)
	}
	return messages
}

func (l *lab) checkWarns(want ...string) {
	l.t.Helper()
	got := fmt.Sprint(l.plan().Warnings)
	for _, text := range want {
		if !strings.Contains(got, text) {
			l.t.Errorf("the warnings lack %q: %s", text, got)
		}
	}
}

func (l *lab) checkClean() {
	l.t.Helper()
	l.checkFindings()
	if p := l.plan(); !p.Empty() || len(p.Errors)+len(p.Warnings) > 0 {
		l.t.Errorf("the plan has %+v %+v %+v\n%s", p.Changes, p.Errors, p.Warnings, l.dump())
	}
}

// growByHand gives the guest's two disks these sizes in MiB.
func (l *lab) growByHand(sizes ...int64) {
	in := l.only()
	for n, d := range in.BackedUpDisks() {
		l.must(l.world.ResizeFiles(l.hostName(in.Host), d.Path, sizes[n]<<20))
	}
}

func (l *lab) checkRealSizes(when string, sizes ...int64) {
	l.t.Helper()
	in := l.only()
	for n, d := range in.BackedUpDisks() {
		h := l.world.OpenDirect(l.hostName(in.Host))
		v, err := disk.At(in.Host, in.PoolOf(d.Disk), d.Path).Get(l.t.Context(), h)
		if err != nil || v.Bytes != sizes[n]<<20 {
			l.t.Errorf("after %s, %s has %d MiB, want %d: %v\n%s", when, d.Name, v.Bytes>>20, sizes[n], err, l.dump())
		}
	}
}

// withGuest runs a test on two hosts, for a guest on kvm1 of each of these kinds; see guests.
func withGuest(t *testing.T, test func(*lab), kinds ...string) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, guests[kind].shared)
				l.startController()
				defer func() { l.kill() }()
				guests[kind].setup(l)
				test(l)
			})
		})
	}
}

func TestResizedByHandIsSeenAndKept(t *testing.T) {
	withGuest(t, func(l *lab) {
		want := l.writeAll(1)
		l.growByHand(20000, 2000)
		l.checkFindings(drift.Size, drift.Size)
		l.checkWarns("20000 MiB instead of 10240 MiB", `disk = "20000MiB" in flavor.small`, `size = "2000MiB"`)
		l.spec.Flavors = slices.Clone(l.spec.Flavors)
		l.spec.Flavors[0].Disk, l.spec.Volumes[0].Size = 20000, 2000
		l.apply()
		l.checkClean()
		l.checkSees("after the edit", want)
		l.checkRealSizes("the edit", 20000, 2000)

		l.growByHand(15000, 2000)
		l.checkFindings(drift.Size)
		l.checkWarns("shrunk", "blockresize", " 20000M")
		l.growByHand(20000, 2000)
		volume := l.only().AttachedVolumes()[0]
		l.spec.Instances[0].Attach = nil
		l.apply()
		l.must(l.world.ResizeFiles("kvm1", volume.Path, 3000<<20))
		l.checkFindings(drift.Size)
		l.checkWarns(`size = "3000MiB"`)
	}, "local", "shared")
}

func TestResizedByHandIsFollowedIfAdopted(t *testing.T) {
	withGuest(t, func(l *lab) {
		l.must(l.world.ResizeFiles("kvm1", l.only().Disks[0].Path, 50000<<20))
		l.checkFindings()
		if l.apply(); l.only().Disks[0].Bytes != 50000<<20 {
			t.Errorf("the record has %+v", l.only().Disks)
		}
		l.checkPlanEmpty()
	}, "adopted")
}

func TestResizedByHandSurvivesRecovery(t *testing.T) {
	withGuest(t, func(l *lab) {
		l.spec.Instances[0].OnHostLoss = spec.LossRestore
		l.apply()
		l.growByHand(20000, 2000)
		want := l.writeAll(1)
		check := func(when string) {
			l.t.Helper()
			l.checkSees("after "+when, want)
			l.checkRealSizes(when, 20000, 2000)
		}
		l.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "pre", AllDisks: true})
		l.writeAll(2)
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "pre"})
		check("the snapshot's restore")
		l.do(backUp)
		l.writeAll(3)
		l.do(restoreLatest)
		check("the restore")
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		check("the live migration")
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		check("the cold migration")
		l.evacuateFirst()
		time.Sleep(10 * time.Minute)
		check("the evacuation")
	}, "local", "shared")
}

func TestResizedByHandSurvivesShelving(t *testing.T) {
	withGuest(t, func(l *lab) {
		l.growByHand(20000, 2000)
		want := l.writeAll(1)
		for _, power := range []spec.Power{spec.Shelved, spec.Running} {
			l.setPower(power)
			l.apply()
		}
		l.checkSees("after the unshelve", want)
		l.checkRealSizes("the unshelve", 20000, 2000)
		l.checkFindings(drift.Size, drift.Size)
	}, "shared")
}

func TestDeletedImageIsPutBack(t *testing.T) {
	reboot := plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}
	withGuest(t, func(l *lab) {
		want := l.writeAll(1)
		for _, pattern := range []string{"np-image-*.qcow2", "np-image-*", "np-image-*.qcow2"} {
			l.deleteByHand(pattern)
			l.checkFindings(drift.Image)
			l.do(reboot)
			l.checkClean()
			l.checkSees("after the reboot", want)
		}
		l.deleteByHand("np-image-*.ok") // The image is still whole.
		l.checkClean()
		l.do(reboot)
		l.deleteByHand("*-config-*")
		l.checkFindings(drift.Disk)
		l.apply()
		l.checkClean()

		instances := l.spec.Instances // Nothing looks at a disk in the trash, so its start has to.
		l.spec.Instances = nil
		l.apply()
		l.deleteByHand("np-image-*.qcow2")
		l.spec.Instances = instances
		l.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})
		l.apply()
		l.checkSees("after the undelete", want)
		l.checkConverged()
	}, "local", "shared")
}

// The matrix can't take this scenario, because nobody can start its guests by hand.
func TestKillAtEachStepOfPuttingASharedImageBack(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	killAtEach(t, scenario{"", true, stoppedGuests, func(l *lab) {
		l.deleteByHand("np-image-*.qcow2")
		l.setPower(spec.Running)
	}, 3}, (*lab).checkConverged)
}

func TestDeletedImageThatIsHalfBackStartsNoGuest(t *testing.T) {
	withGuest(t, func(l *lab) {
		want := l.writeAll(1)
		l.deleteByHand("np-image-*.qcow2")
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Times: 1})
		l.apply()
		l.checkFindings(drift.Image)
		l.evacuateFirst()
		time.Sleep(10 * time.Minute)
		l.checkSees("after the evacuation", want)
		if violations := l.world.Truth().Violations; len(violations) > 0 {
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
	withGuest(t, func(l *lab) {
		want := l.writeAll(1)
		base := l.images()[0]
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})(l)
		l.interruptBefore("define")
		op := l.rec.State().Running()[0]
		l.deleteByHand("np-image-*.qcow2")
		at := disk.Named(op.From, hypervisor.Pool{Path: path.Dir(base)}, path.Base(base))
		digest, _ := disk.KeyOf(at.Name)
		err := l.opts.Images.PutBack(l.t.Context(), breakingUploads{l.world.OpenDirect(op.From.Short())}, at,
			disk.Original{Digest: digest, Image: &l.spec.Images[0]}, nil)
		if err == nil {
			l.t.Error("the image is whole")
		}
		_, err = l.rec.Propose(l.t.Context(), state.Command{
			Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
		})
		l.must(err)
		l.startController()
		time.Sleep(10 * time.Minute)
		l.checkSees("after the undo", want)
		if violations := l.world.Truth().Violations; len(violations) > 0 {
			l.t.Error(violations)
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
		l, source, sum := newLab(t, 2, false), editableSource{new(false)}, sha256.New()
		file, _ := source.Fetch(t.Context(), l.spec.Images[0], nil)
		content, _ := file.Open(t.Context())
		_, _ = io.Copy(sum, content)
		l.spec.Images[0].Checksum = fmt.Sprintf("sha256:%x", sum.Sum(nil))
		l.opts.Images.(reconcile.Images).Source = source
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		l.apply()
		l.must(l.c.Housekeeping(t.Context()))
		*source.edited = true
		l.must(l.world.DeleteFiles("kvm1", "/srv/vms/np-image-*.qcow2"))
		l.apply()
		l.checkClean()

		l.deleteByHand("np-image-*.qcow2")
		l.do(plan.Ask{Action: plan.AskReboot, Instance: l.only().Address})
		if why := l.lastOperation(state.PutBack).Error; l.runningTotal() != 2 || !strings.Contains(why, "blockpull") {
			t.Errorf("%d guests run, and it says %q", l.runningTotal(), why)
		}
		l.checkFindings(drift.Image, drift.Image)
		*source.edited = false
		l.apply()
		l.checkClean()
	})
}

func TestDeletedDiskKeepsItsGuestRunning(t *testing.T) {
	withGuest(t, func(l *lab) {
		l.deleteByHand("*-root-*")
		l.checkWarns("must not be stopped", "blockcopy")
		asks := []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm"}}
		p, _, err := l.c.Plan(l.t.Context(), new(l.copySpec()), plan.Options{Asks: asks})
		if l.must(err); p.Blocked() == nil || p.Blocked().Code != plan.CodeFileGone {
			t.Errorf("the reboot is planned with %+v", p.Errors)
		}
	}, "local", "shared")
}

func TestLapsesAreSeen(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		l.spec.Networks[0].Bridge, l.spec.Networks[0].LibvirtNetwork = "", "default"
		l.world.SetStartup("kvm2", "default", sim.Manual) // No guest is there.
		l.wantInstances(1)
		l.applyOnFirst()
		l.checkClean()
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
			l.world.SetStartup("kvm1", c.name, c.startup)
			if found := l.checkFindings(c.kind); !strings.Contains(found, c.says) || strings.Contains(found, "gone") {
				t.Errorf("%s %s: %s", c.startup, c.name, found)
			}
			l.checkWarns(c.says)
			l.world.SetStartup("kvm1", c.name, sim.Autostart)
			l.checkClean()
		}
	})
}

// A new guest's upload must not take the name of a deleted image, where its remains would pass for that image.
func TestDeletedImageIsNotReplacedByAFailedUpload(t *testing.T) {
	withGuest(t, func(l *lab) {
		want := l.writeAll(1)
		l.deleteByHand("np-image-*")
		second := l.spec.Instances[0]
		second.Address, second.Name, second.Attach, second.Backup = "instance.vn", "vn", nil, nil
		l.spec.Instances = append(slices.Clip(l.spec.Instances), second)
		heal := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		l.apply()
		heal()
		l.spec.Instances = l.spec.Instances[:1]
		l.checkFindings(drift.Image)
		l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})
		l.checkSees("after the reboot", want)
	}, "shared")
}

func TestConfigDriveThatIsHalfBackIsWrittenAtTheNextStart(t *testing.T) {
	withGuest(t, func(l *lab) {
		l.deleteByHand("*-config-*")
		heal := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		l.apply()
		if heal(); !l.only().StaleDrive {
			t.Errorf("its drive counts as written\n%s", l.dump())
		}
	}, "local")
}
