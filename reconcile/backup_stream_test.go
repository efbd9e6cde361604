package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func TestDisturbedStreamMakesNoBackup(t *testing.T) {
	for want, disturb := range map[string]func(*fleet){
		"make room there": func(f *fleet) {
			f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: 10 * time.Minute})
			time.AfterFunc(time.Minute, func() { f.world.SetPoolFull("kvm1", "", true) })
		},
		// All bytes have arrived by then.
		"simulated fault": func(f *fleet) { f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StreamDisks"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			f.startController()
			defer f.kill()
			backedUpTwice(f)
			before := f.kindsOfBackups()
			disturb(f)
			f.do(backUp)
			if got := f.kindsOfBackups(); got != before || !strings.Contains(f.dump(), want) {
				t.Errorf("the backups %q have become %q, or nothing says %q\n%s", before, got, want, f.dump())
			}
			f.world.ClearFaults("")
			f.world.SetPoolFull("kvm1", "", false)
			f.do(backUp)
			if got := f.kindsOfBackups(); got != "FF" {
				t.Errorf("after the next try the backups are %q", got)
			}
			f.checkInvariants()
		})
	}
}
