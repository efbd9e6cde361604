package reconcile_test

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

const (
	yearGuests      = 4 // The last one is backed up to a NAS, and the others to a folder.
	nightsPerMonth  = 31
	yearBlockBytes  = 512 << 10
	nightsPerChange = 6 // A simulated disk has eight blocks, so 2% of it changes each day.
)

// year is a fleet that is backed up each night, with the retention of the manual.
type year struct {
	*fleet
	night   int
	written uint32              // the last value that a guest has written
	content map[string]sim.Data // of the disk, by the ID of its backup
}

// monthCost has the sums of a month, and the means of what is kept after its nights.
type monthCost struct {
	calls, sent, changed int64
	files, stored, rows  int64
	sentByFolder         int64 // the part of sent that is of the guests with a folder
}

// TestYearOfNights has drains, crashed guests and restarts of the controller in each month. Once retention is full, a
// month must cost what the one before it did.
func TestYearOfNights(t *testing.T) {
	tier.Of(t, tier.All)
	synctest.Test(t, func(t *testing.T) {
		y := newYear(t)
		defer y.kill()
		var months []monthCost
		for n := range 12 {
			m := y.liveMonth(n)
			months = append(months, m)
			t.Logf("month %d: %+v", n+1, m)
			if changed := m.changed * (yearGuests - 1) / yearGuests; n > 0 && m.sentByFolder > 3*changed {
				t.Errorf("month %d sends %d bytes to the folder for %d that have changed", n+1, m.sentByFolder, changed)
			}
		}
		seventh, last := months[6], months[11]
		for what, pair := range map[string][2]int64{
			"calls": {seventh.calls, last.calls}, "bytes sent": {seventh.sent, last.sent},
			"files": {seventh.files, last.files}, "bytes stored": {seventh.stored, last.stored},
			"backups": {seventh.rows, last.rows},
		} {
			if then, now := pair[0], pair[1]; 5*max(now-then, then-now) > then {
				t.Errorf("the seventh month has %d %s, and the last %d", then, what, now)
			}
		}
		y.checkKeptBackups()
	})
}

func newYear(t *testing.T) *year {
	y := &year{fleet: newFleet(t, 2, false), content: map[string]sim.Data{}}
	y.world, y.opts.Retry = sim.New(sim.Options{BlockBytes: yearBlockBytes}), time.Hour
	y.rec = cluster.NewMemoryFrom(state.State{}, time.Now) // The cluster's ID decides the UUIDs, which stagger chains.
	y.mustCommit(state.Command{Bootstrap: &state.Bootstrap{
		ClusterID: "11111111-1111-4111-8111-111111111111", Fleet: "default", Mode: state.Sim, Level: state.Level,
	}})
	y.spec.Pools = append(y.spec.Pools,
		spec.Pool{Address: "pool.nas", Name: "nas", Type: spec.PoolDir, Path: "/srv/nas", Shared: true})
	y.spec.Buckets = []spec.Bucket{{Address: "bucket.far", Name: "far", Endpoint: "http://localhost", Bucket: "far"}}
	y.wantInstances(yearGuests)
	for i := range y.spec.Instances {
		b := &spec.Backup{
			Interval: 24 * time.Hour, At: "01:00", StartWithin: 6 * time.Hour, Folder: "daily", CopyTo: "bucket.far",
			Keep: 7, KeepDaily: 14, KeepWeekly: 4, KeepMonthly: 6,
		}
		if i == yearGuests-1 {
			b.Folder, b.Pool = "", "pool.nas"
		}
		y.spec.Instances[i].Backup = b
	}
	y.startController()
	y.apply()
	for i := range yearGuests {
		for range len(sim.Data{}) {
			y.write(i)
		}
	}
	return y
}

// write has a guest change its next block.
func (y *year) write(guest int) {
	in, _ := y.vm(guest)
	y.written++
	_, err := y.world.WriteDisk(y.hostName(in.Host), in.UUID, 0, y.written)
	y.must(err)
}

// liveMonth lets the nights of the n-th month pass, and then restarts the controller.
func (y *year) liveMonth(n int) (cost monthCost) {
	stop, calls := y.startDriftController(onlyWhenDue), y.world.Calls()
	for day := range nightsPerMonth {
		y.liveNight(&cost)
		y.measureStores(&cost)
		if day%nightsPerChange == 1 {
			for i := range yearGuests {
				y.write(i)
				cost.changed += yearBlockBytes
			}
			y.written++ // Otherwise each guest would change the same two blocks for ever.
		}
		switch day {
		case 10:
			y.setMode(1+n%2, spec.ModeDrain)
			y.apply()
			y.setMode(1+n%2, spec.ModeActive)
			y.apply()
		case 20:
			in, host := y.vm(n % yearGuests)
			y.must(y.openHost(host).DestroyDomain(y.t.Context(), in.UUID))
			if time.Sleep(time.Minute); y.powerOf(in.UUID) != hypervisor.PowerRunning {
				y.t.Fatalf("%s isn't restarted\n%s", in.Address, y.dump())
			}
		}
	}
	cost.calls = int64(y.world.Calls() - calls)
	cost.files, cost.stored, cost.rows = cost.files/nightsPerMonth, cost.stored/nightsPerMonth, cost.rows/nightsPerMonth
	stop()
	y.kill()
	y.startController()
	return cost
}

// liveNight waits until noon, and fails unless each guest has got one backup, which is off site too.
func (y *year) liveNight(cost *monthCost) {
	began := time.Now()
	time.Sleep(time.Until(began.Add(13 * time.Hour).Truncate(24 * time.Hour).Add(12 * time.Hour)))
	y.night++
	for i := range yearGuests {
		in, _ := y.vm(i)
		all := y.rec.State().BackupsOf(in.UUID)
		if len(all) == 0 || all[0].At.Before(began) || len(all) > 1 && all[1].At.After(began) || !all[0].HasManagedCopy() {
			y.t.Fatalf("in night %d, %s didn't get one backup with a copy\n%s", y.night, in.Address, y.dump())
		}
		data, err := y.world.ReadDisk(y.hostName(in.Host), in.UUID, 0)
		y.must(err)
		y.content[all[0].ID] = data
		cost.sent += all[0].StoredBytes()
		if !all[0].Store.InPool() {
			cost.sentByFolder += all[0].StoredBytes()
		}
	}
}

// measureStores adds what the folder, the bucket, the hosts' pools and the record hold.
func (y *year) measureStores(cost *monthCost) {
	y.must(filepath.WalkDir(y.opts.Backups.Root, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			cost.files, cost.stored = cost.files+1, cost.stored+info.Size()
		}
		return err
	}))
	for _, d := range y.world.Truth().Disks {
		cost.files++
		if strings.HasPrefix(d.Path, "/srv/nas/") {
			cost.stored += d.FileBytes
		}
	}
	cost.rows += int64(y.rec.State().Backups.Len())
}

// checkKeptBackups restores each guest's oldest and newest backup, and fails unless the old ones were read in turn.
func (y *year) checkKeptBackups() {
	for i := range yearGuests {
		in, _ := y.vm(i)
		all := y.rec.State().BackupsOf(in.UUID)
		oldest := all[len(all)-1]
		if oldest.Checked.Sub(oldest.At) < 7*24*time.Hour {
			y.t.Errorf("%s was never read again", oldest.ID)
		}
		for _, b := range []*state.Backup{oldest, all[0]} {
			y.do(plan.Ask{Action: plan.AskRestore, Instance: in.Address, Name: b.ID})
			data, err := y.world.ReadDisk(y.hostName(in.Host), in.UUID, 0)
			if y.must(err); data != y.content[b.ID] {
				y.t.Errorf("%s comes back as %v, and had %v: %s", b.ID, data, y.content[b.ID],
					y.lastOperation(state.RebuildOrRestore).Error)
			}
		}
	}
	y.checkPlanEmpty()
}
