package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func TestDisturbedStreamMakesNoBackup(t *testing.T) {
	for want, disturb := range map[string]func(*lab){
		"make room there": func(l *lab) {
			l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: 10 * time.Minute})
			time.AfterFunc(time.Minute, func() { l.world.SetPoolFull("kvm1", "", true) })
		},
		// All bytes have arrived by then.
		"simulated fault": func(l *lab) { l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StreamDisks"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, false)
			l.startController()
			defer l.kill()
			backedUpTwice(l)
			before := l.kindsOfBackups()
			disturb(l)
			l.do(backUp)
			if got := l.kindsOfBackups(); got != before || !strings.Contains(l.dump(), want) {
				t.Errorf("the backups %q have become %q, or nothing says %q\n%s", before, got, want, l.dump())
			}
			l.world.ClearFaults("")
			l.world.SetPoolFull("kvm1", "", false)
			l.do(backUp)
			if got := l.kindsOfBackups(); got != "FF" {
				t.Errorf("after the next try the backups are %q", got)
			}
			l.checkInvariants()
		})
	}
}
