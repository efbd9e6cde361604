package reconcile_test

import (
	"maps"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func isFirmware(d sim.DiskTruth) bool { return path.Base(path.Dir(d.Path)) == "nvram" }

// TestFirmwareStaysWithItsGuest takes a UEFI guest through each kind of operation in turn.
func TestFirmwareStaysWithItsGuest(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) { firmwareStays(t, shared) })
	}
}

func firmwareStays(t *testing.T, shared bool) {
	f := newFleet(t, 2, shared)
	f.startController()
	defer f.kill()
	f.uefi()
	f.wantInstances(1)
	f.apply()
	before := f.firmware()
	if len(before) != 1 {
		t.Fatalf("it keeps %q: the test tests nothing", before)
	}
	cold := ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
	for i, change := range []struct {
		do    func(*fleet)
		moves bool
	}{
		{cold, true},
		{cold, true},
		{ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}), true},
		{(*fleet).newImage, false},
		{(*fleet).growRevertibly, false},
		{ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}), false},
		{func(f *fleet) { f.setPower(spec.Stopped) }, false},
		{cold, true},
		{func(f *fleet) { f.setPower(spec.Running) }, false},
	} {
		_, was := f.vm(0)
		change.do(f)
		f.apply()
		if _, is := f.vm(0); is != was != change.moves {
			t.Errorf("change %d: it was on host %d and is on %d", i, was, is)
		}
		f.checkPlanEmpty()
		f.checkFirmwareKept(before)
		if t.Failed() {
			t.Fatalf("after change %d\n%s", i, f.dump())
		}
	}
	f.wantInstances(0)
	f.apply()
	if left := f.firmware(); len(left) > 0 {
		t.Errorf("terminated, and there is still %q", left)
	}
}

// TestFirmwareOutlivesTheImageBlock: an instance keeps the machine that its image asked for when the image's block is
// gone.
func TestFirmwareOutlivesTheImageBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.uefi()
		f.wantInstances(1)
		f.spec.Instances[0].Lifecycle.IgnoreChanges = []string{"image"}
		f.apply()
		before := f.world.Truth().Domains[0].Definition
		f.newImage()
		f.spec.Images = f.spec.Images[1:]
		f.spec.Images[0].Properties = nil
		f.apply()
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(f)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		f.apply()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})(f)
		f.setMode(1, spec.ModeActive)
		f.apply()
		if now := f.world.Truth().Domains[0].Definition; !maps.Equal(now.Properties, before.Properties) ||
			len(before.Properties) == 0 {
			t.Errorf("it had %v, and has %v", before.Properties, now.Properties)
		}
		f.checkPlanEmpty()
	})
}

// TestLateDeletionSparesTheVariablesOfAReturnedGuest delays the deletion of the file that a live migration leaves at
// its source, until the guest is back there.
func TestLateDeletionSparesTheVariablesOfAReturnedGuest(t *testing.T) {
	for _, cold := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.uefi()
			f.wantInstances(1)
			f.apply()
			before := f.firmware()
			f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: time.Hour, Times: 1})
			ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(f)
			f.apply()
			time.Sleep(time.Minute)
			ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: cold})(f)
			f.apply()
			time.Sleep(time.Hour)
			f.checkFirmwareKept(before)
		})
	}
}
