package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// duringStream runs a test while the only guest's backup is streamed into a bucket, and makes no progress for hours.
// The fleet has a single turn.
func duringStream(t *testing.T, asked bool, test func(l *lab, stream string)) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
		l.spec.Buckets = []spec.Bucket{{Address: "bucket.far", Name: "far", Endpoint: "http://localhost", Bucket: "far"}}
		l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Bucket: "bucket.far"}
		l.spec.Backup.ParallelTotal = 1
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		l.must(l.world.Do("delay * StreamDisks 5h"))
		if asked {
			l.asks = []plan.Ask{backUp}
			l.approve()
		}
		time.Sleep(12 * time.Minute)
		l.world.ClearFaults("")
		in, _ := l.vm(0)
		stream := l.rec.State().Busy(in.Address)
		if stream == nil || stream.Backup.Asked != asked {
			l.t.Fatal(l.dump())
		}
		test(l, stream.ID)
	})
}

func TestStreamToABucketLeavesNeighboursTheirTurn(t *testing.T) {
	for _, asked := range []bool{false, true} {
		duringStream(t, asked, func(l *lab, _ string) {
			first, _ := l.vm(0)
			for name, rules := range map[string]spec.Backup{"near": {Folder: "daily"}, "far": {Bucket: "bucket.far"}} {
				other := l.spec.Instances[0]
				other.Address, other.Name, other.Host = spec.NewAddress("instance", name), name, first.Host
				other.Backup, rules.Interval, rules.Keep = &rules, 3*time.Minute, 1
				l.spec.Instances = append(l.spec.Instances, other)
			}
			l.approve()
			// Beside a backup that was asked for, only a periodic round may see the new guests.
			time.Sleep(20 * time.Minute)
			var made []string
			for _, b := range l.rec.State().Backups.All() {
				made = append(made, string(b.Instance))
			}
			if strings.Join(slices.Compact(made), " ") != "instance.near" {
				l.t.Errorf("there are backups of %q\n%s", made, l.dump())
			}
		})
	}
}

func TestGuestThatCrashesDuringAStreamIsRestarted(t *testing.T) {
	for asked, want := range map[bool]state.Phase{false: state.Revoked, true: state.Failed} {
		duringStream(t, asked, func(l *lab, stream string) {
			l.wantRestart()
			if op, _ := l.rec.State().Operations.Get(stream); op.Phase != want {
				l.t.Errorf("the backup is %s\n%s", op.Phase, l.dump())
			}
		})
	}
}

func TestScheduledStreamGivesWayToADrain(t *testing.T) {
	duringStream(t, false, func(l *lab, stream string) {
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(3 * time.Minute)
		op, _ := l.rec.State().Operations.Get(stream)
		if _, host := l.vm(0); host != 2 || !op.GaveWay() {
			l.t.Errorf("the drain waits\n%s", l.dump())
		}
	})
}
