package reconcile_test

import (
	"bytes"
	"maps"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// uefi has guests built from an image that boots with UEFI.
func (l *lab) uefi() { l.spec.Images[0].Properties = map[string]string{"hw_firmware_type": "uefi"} }

// firmware returns the UEFI variable stores on powered hosts, by UUID. A store whose domain isn't defined on its host
// is a leftover.
func (l *lab) firmware() map[string]string {
	l.t.Helper()
	kept, truth := map[string]string{}, l.world.Truth()
	of := map[string]string{} // UUIDs by host and file
	for _, d := range truth.Domains {
		of[d.Host+":"+d.NVRAM] = d.UUID
	}
	for _, d := range truth.Disks {
		if !isFirmware(d) || l.fenced(d.Host) {
			continue
		}
		var content bytes.Buffer
		if err := l.world.OpenDirect(d.Host).DownloadVolume(l.t.Context(), hypervisor.Pool{Path: path.Dir(d.Path)},
			d.Name,
			&content, nil); err != nil {
			l.t.Fatal(err)
		}
		uuid := of[d.Host+":"+d.Path]
		if uuid == "" {
			l.t.Errorf("%s on %s has no guest", d.Path, d.Host)
		}
		kept[uuid] = content.String()
	}
	return kept
}

func isFirmware(d sim.DiskTruth) bool { return path.Base(path.Dir(d.Path)) == "nvram" }

// checkFirmwareKept checks that guests still have their UEFI variables.
func (l *lab) checkFirmwareKept(before map[string]string) {
	l.t.Helper()
	now := l.firmware()
	for _, in := range l.rec.State().Instances.All() {
		if was, is := before[in.UUID], now[in.UUID]; was != "" && was != is {
			l.t.Errorf("the UEFI of %s has kept %q, and had %q", in.Address, is, was)
		}
	}
}

// TestFirmwareStaysWithItsGuest takes a UEFI guest through each kind of operation in turn.
func TestFirmwareStaysWithItsGuest(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) { firmwareStays(t, shared) })
	}
}

func firmwareStays(t *testing.T, shared bool) {
	l := newLab(t, 2, shared)
	l.startController()
	defer l.kill()
	l.uefi()
	l.wantInstances(1)
	l.apply()
	before := l.firmware()
	if len(before) != 1 {
		t.Fatalf("it keeps %q: the test tests nothing", before)
	}
	cold := ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
	for i, change := range []struct {
		do    func(*lab)
		moves bool
	}{
		{cold, true},
		{cold, true},
		{ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}), true},
		{(*lab).newImage, false},
		{(*lab).growRevertibly, false},
		{ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}), false},
		{func(l *lab) { l.setPower(spec.Stopped) }, false},
		{cold, true},
		{func(l *lab) { l.setPower(spec.Running) }, false},
	} {
		_, was := l.vm(0)
		change.do(l)
		l.apply()
		if _, is := l.vm(0); is != was != change.moves {
			t.Errorf("change %d: it was on host %d and is on %d", i, was, is)
		}
		l.checkPlanEmpty()
		l.checkFirmwareKept(before)
		if t.Failed() {
			t.Fatalf("after change %d\n%s", i, l.dump())
		}
	}
	l.wantInstances(0)
	l.apply()
	if left := l.firmware(); len(left) > 0 {
		t.Errorf("terminated, and there is still %q", left)
	}
}

// TestFirmwareOutlivesTheImageBlock: an instance keeps the machine that its image asked for when the image's block is
// gone.
func TestFirmwareOutlivesTheImageBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.uefi()
		l.wantInstances(1)
		l.spec.Instances[0].Lifecycle.IgnoreChanges = []string{"image"}
		l.apply()
		before := l.world.Truth().Domains[0].Definition
		l.newImage()
		l.spec.Images = l.spec.Images[1:]
		l.spec.Images[0].Properties = nil
		l.apply()
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(l)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		l.apply()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})(l)
		l.setMode(1, spec.ModeActive)
		l.apply()
		if now := l.world.Truth().Domains[0].Definition; !maps.Equal(now.Properties, before.Properties) ||
			len(before.Properties) == 0 {
			t.Errorf("it had %v, and has %v", before.Properties, now.Properties)
		}
		l.checkPlanEmpty()
	})
}

// TestLateDeletionSparesTheVariablesOfAReturnedGuest delays the deletion of the file that a live migration leaves at
// its source, until the guest is back there.
func TestLateDeletionSparesTheVariablesOfAReturnedGuest(t *testing.T) {
	for _, cold := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			l.uefi()
			l.wantInstances(1)
			l.apply()
			before := l.firmware()
			l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: time.Hour, Times: 1})
			ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(l)
			l.apply()
			time.Sleep(time.Minute)
			ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: cold})(l)
			l.apply()
			time.Sleep(time.Hour)
			l.checkFirmwareKept(before)
		})
	}
}
