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
func duringStream(t *testing.T, asked bool, test func(f *fleet, stream string)) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.spec.Buckets = []spec.Bucket{{Address: "bucket.far", Name: "far", Endpoint: "http://localhost", Bucket: "far"}}
		f.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Bucket: "bucket.far"}
		f.spec.Backup.ParallelTotal = 1
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		f.must(f.world.Do("delay * StreamDisks 5h"))
		if asked {
			f.asks = []plan.Ask{backUp}
			f.approve()
		}
		time.Sleep(12 * time.Minute)
		f.world.ClearFaults("")
		in, _ := f.vm(0)
		stream := f.rec.State().Busy(in.Address)
		if stream == nil || stream.Backup.Asked != asked {
			f.t.Fatal(f.dump())
		}
		test(f, stream.ID)
	})
}

func TestStreamToABucketLeavesNeighboursTheirTurn(t *testing.T) {
	for _, asked := range []bool{false, true} {
		duringStream(t, asked, func(f *fleet, _ string) {
			first, _ := f.vm(0)
			for name, rules := range map[string]spec.Backup{"near": {Folder: "daily"}, "far": {Bucket: "bucket.far"}} {
				other := f.spec.Instances[0]
				other.Address, other.Name, other.Host = spec.NewAddress("instance", name), name, first.Host
				other.Backup, rules.Interval, rules.Keep = &rules, 3*time.Minute, 1
				f.spec.Instances = append(f.spec.Instances, other)
			}
			f.approve()
			// Beside a backup that was asked for, only a periodic round may see the new guests.
			time.Sleep(20 * time.Minute)
			var made []string
			for _, b := range f.rec.State().Backups.All() {
				made = append(made, string(b.Instance))
			}
			if strings.Join(slices.Compact(made), " ") != "instance.near" {
				f.t.Errorf("there are backups of %q\n%s", made, f.dump())
			}
		})
	}
}

func TestGuestThatCrashesDuringAStreamIsRestarted(t *testing.T) {
	for asked, want := range map[bool]state.Phase{false: state.Revoked, true: state.Failed} {
		duringStream(t, asked, func(f *fleet, stream string) {
			f.wantRestart()
			if op, _ := f.rec.State().Operations.Get(stream); op.Phase != want {
				f.t.Errorf("the backup is %s\n%s", op.Phase, f.dump())
			}
		})
	}
}

func TestScheduledStreamGivesWayToADrain(t *testing.T) {
	duringStream(t, false, func(f *fleet, stream string) {
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(3 * time.Minute)
		op, _ := f.rec.State().Operations.Get(stream)
		if _, host := f.vm(0); host != 2 || !op.GaveWay() {
			f.t.Errorf("the drain waits\n%s", f.dump())
		}
	})
}
