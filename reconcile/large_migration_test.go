package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// largeDrain is the drain of a guest with 256 GiB of memory and a local disk of 4 TiB, which holds 300 GiB. It takes
// over five minutes to start, and moves at 1 Gbit/s.
type largeDrain struct {
	fault     sim.FaultKind
	bitmap    string
	settings  spec.Migration
	killAfter time.Duration
	fails     string // a part of the error, if the guest has to stay
	mayPause  bool
}

//tier:race all
func TestDrainOfLargeGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	pause := spec.Migration{OnTimeout: spec.PauseGuest}
	for name, c := range map[string]largeDrain{
		"idle":                      {settings: pause},
		"backed up":                 {bitmap: hypervisor.MarkPrefix + "a"},
		"another program's bitmap":  {bitmap: "nightly", fails: `on_timeout = "pause"`},
		"that bitmap, as advised":   {bitmap: "nightly", settings: pause, mayPause: true},
		"many long passes":          {fault: sim.Churn, settings: pause},
		"a new leader":              {killAfter: 70 * time.Minute, settings: pause},
		"busy memory":               {fault: sim.Stick, fails: `on_timeout = "pause"`},
		"busy memory, as advised":   {fault: sim.Stick, settings: pause, mayPause: true},
		"busy disks":                {fault: sim.Flood, settings: pause},
		"busy disks, no throttling": {fault: sim.Flood, settings: spec.Migration{NoAutoConverge: true}, fails: "-cold"},
		"a dead link": {
			fault: sim.Choke, fails: "no progress for 20m0s (progress_timeout",
			settings: spec.Migration{OnTimeout: spec.PauseGuest, Timeout: time.Hour, ProgressTimeout: 20 * time.Minute},
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

func (c largeDrain) run(t *testing.T) {
	f := newFleet(t, 2, false)
	f.world = sim.New(sim.Options{
		MigrationSpeed: 110 << 20, MemoryPerGiB: 1300 * time.Millisecond, GuestWrites: 300 << 30,
	})
	f.spec.Migration, f.spec.Flavors[0].RAM, f.spec.Flavors[0].Disk = c.settings, 256<<10, 4<<20
	for i := range f.spec.Hosts {
		f.spec.Hosts[i].Capacity = &spec.Capacity{VCPUs: 16, RAM: 512 << 10, Disk: 8 << 20}
	}
	f.startController()
	defer f.kill()
	f.wantInstances(1)
	f.applyOnFirst()
	if c.bitmap != "" {
		f.leaveBitmap(c.bitmap)
	}
	if c.fault != "" {
		f.world.Inject(sim.Fault{Kind: c.fault, Host: "kvm1", Method: "Migrate"})
	}
	f.setMode(1, spec.ModeDrain)
	estimate, began := time.Duration(f.plan().Summary.Seconds)*time.Second, time.Now()
	id := f.approve()[0]
	if c.killAfter > 0 {
		time.Sleep(c.killAfter)
		f.kill()
		f.startController()
	}
	op, _ := f.rec.State().Operations.Get(id)
	for ; !op.Phase.Final() && time.Since(began) < 6*time.Hour; op, _ = f.rec.State().Operations.Get(id) {
		time.Sleep(20 * time.Second)
		if d := f.world.Truth().Domains[0]; d.Power == hypervisor.PowerPaused && !c.mayPause {
			t.Fatalf("it is paused on %s after %s", d.Host, time.Since(began))
		}
	}
	d := f.world.Truth().Domains[0]
	if d.Starts != 1 || d.Power != hypervisor.PowerRunning || (d.Host == "kvm1") != (c.fails != "") ||
		!strings.Contains(op.Error, c.fails) {
		t.Fatalf("it is %s on %s, and its migration is %s: %s", d.Power, d.Host, op.Phase, op.Error)
	}
	f.checkInvariants()
	if c.fails == "" {
		f.checkConverged()
	}
	if took := time.Since(began); c.fault == "" && (took > 2*estimate || estimate > 2*took) {
		t.Errorf("it took %s of virtual time, and the plan said %s", took, estimate)
	}
}

func TestARepeatedMigrationGetsEmptyFiles(t *testing.T) {
	for name, begin := range map[string]func(*fleet){
		"created": func(f *fleet) { f.wantInstances(1); f.applyOnFirst() },
		"adopted": withAdoptedOverlay(spec.Running),
	} {
		inFleet(t, func(t *testing.T, f *fleet) {
			begin(f)
			f.world.Inject(sim.Fault{Kind: sim.Flood, Host: "kvm1", Method: "Migrate"})
			drainFirst(f)
			id := f.approve()[0]
			time.Sleep(20 * time.Minute)
			f.checkConverged()
			if op, _ := f.rec.State().Operations.Get(id); strings.Count(strings.Join(op.Steps, "\n"), "files ") != 2 {
				t.Errorf("%s: want two sets of files: %q", name, op.Steps)
			}
		})
	}
}

// leaveBitmap gives the root disk of the only guest a bitmap, as a backup does.
func (f *fleet) leaveBitmap(name string) {
	f.t.Helper()
	ctx, d, pool := f.t.Context(), f.world.Truth().Domains[0], hypervisor.Pool{Path: "/srv/vms"}
	h := f.world.OpenDirect(d.Host)
	to, err := h.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: "backup.qcow2", Format: "qcow2", Bytes: 4 << 40})
	if err == nil {
		_, err = h.BackUpDisks(ctx, hypervisor.OfDomain(d.UUID),
			[]hypervisor.DiskCopy{{Path: d.Disks[0], To: to.Path}}, name, nil)
	}
	if err == nil {
		err = h.DeleteVolume(ctx, pool, to.Name)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}
