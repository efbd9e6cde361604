package state

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

const chainDisk = 100 << 30

// backedUpGuest makes and prunes the backups of one guest, as operations would.
type backedUpGuest struct {
	st      State
	address spec.Address
	uuid    string
	rules   spec.Backup
	now     time.Time
	last    *Backup
}

func newBackedUpGuest(uuid string, rules spec.Backup) *backedUpGuest {
	return &backedUpGuest{st: State{Level: levelDrift}, address: "instance.a", uuid: uuid, rules: rules,
		now: time.Date(2026, 1, 1, 1, 0, 0, 0, time.UTC)}
}

// backUp makes the next backup. Its disks have the size of their increment, or -1 if they can't have one.
func (g *backedUpGuest) backUp(full int64, changed ...int64) FullReason {
	g.now = g.now.Add(g.rules.Interval)
	b, why := &Backup{ID: BackupID("a", g.now, "t"), Instance: g.address, UUID: g.uuid, At: g.now}, FullFirst
	if g.last != nil {
		chain, _ := g.st.Chain(g.last)
		why = g.st.ChainEnd(chain, &g.rules, g.now)
	}
	for n, bytes := range changed {
		d := BackupDisk{Path: fmt.Sprint(n), StoredBytes: full, WhyFull: why}
		if why == "" && bytes >= 0 {
			d.StoredBytes, d.Incremental, b.Parent = bytes, true, g.last.ID
		}
		b.Disks = append(b.Disks, d)
	}
	g.last, g.st.Backups = b, g.st.Backups.With(b.ID, b)
	if why != "" {
		g.prune()
	}
	return why
}

func (g *backedUpGuest) prune() {
	g.st.index.backups = g.st.indexedBackups()
	for _, old := range g.st.Prunable(g.last, &g.rules) {
		g.st.Backups = g.st.Backups.Without(old.ID)
	}
}

// finishChain makes backups until one is full, and returns how many that took.
func (g *backedUpGuest) finishChain(full int64, changed ...int64) (n int, why FullReason) {
	for ; why == ""; n++ {
		why = g.backUp(full, changed...)
	}
	return n, why
}

func TestChainEnd(t *testing.T) {
	const day, percent = 24 * time.Hour, chainDisk / 100
	for _, c := range []struct {
		name          string
		rules         spec.Backup
		quota         int64
		full, changed int64
		length        int
		why           FullReason
	}{
		{"2% a day", spec.Backup{Interval: day}, 0, chainDisk, 2 * percent, 31, FullAge},
		{"1% a day", spec.Backup{Interval: day}, 0, chainDisk, percent, 51, FullAge},
		{"10% a day", spec.Backup{Interval: day}, 0, chainDisk, 10 * percent, 11, FullChanged},
		{"all of it", spec.Backup{Interval: day}, 0, chainDisk, chainDisk, 7, FullChanged},
		{"idle", spec.Backup{Interval: day}, 0, chainDisk, 0, 92, FullAge},
		{"blank", spec.Backup{Interval: day}, 0, 300, 300, 92, FullAge},
		{"hourly", spec.Backup{Interval: time.Hour}, 0, chainDisk, 0, 750, FullChain},
		{"full_every", spec.Backup{Interval: day, FullEvery: 100}, 0, chainDisk, chainDisk, 100, FullChain},
		{"a tenant with room", spec.Backup{Interval: day}, 7, chainDisk, 2 * percent, 31, FullAge},
		{"a tenant's bytes", spec.Backup{Interval: day, FullEvery: 100}, 99, chainDisk, chainDisk, 7, FullQuota},
		{"a tenant's count", spec.Backup{Interval: day, FullEvery: 100}, 2, chainDisk, 0, 14, FullQuota},
		{"a tenant without room", spec.Backup{Interval: day, Keep: 50}, 1, chainDisk, 0, 7, FullQuota},
	} {
		g := newBackedUpGuest("u", c.rules)
		if c.quota > 0 {
			g.address, g.st.Desired = "shop/instance.a", NewDesired(&spec.Spec{Quotas: []spec.Quota{
				{Stack: spec.AllTenants, Limits: map[spec.Resource]int64{spec.QuotaSnapshots: c.quota}},
			}})
		}
		g.backUp(c.full, c.changed)
		g.finishChain(c.full, c.changed) // The first one is staggered.
		if n, why := g.finishChain(c.full, c.changed); n != c.length || why != c.why {
			t.Errorf("%s: the chain ends after %d for %q, want %d and %q", c.name, n, why, c.length, c.why)
		}
	}
}

func TestChainOfManyDisksEndsByItsFiles(t *testing.T) {
	g, tenDisks := newBackedUpGuest("u", spec.Backup{Interval: time.Hour}), make([]int64, 10)
	g.backUp(chainDisk, tenDisks...)
	if n, why := g.finishChain(chainDisk, tenDisks...); n != 182 || why != FullChain {
		t.Errorf("the chain ends after %d for %q", n, why)
	}
}

func TestFullCopyOfOneDiskBeginsItsCountAnew(t *testing.T) {
	const changed = chainDisk / 50
	g := newBackedUpGuest("u", spec.Backup{Interval: 24 * time.Hour})
	g.backUp(chainDisk, changed, changed)
	g.finishChain(chainDisk, changed, changed)
	for range 19 {
		g.backUp(chainDisk, changed, changed)
	}
	g.backUp(chainDisk, -1, changed)
	if n, why := g.finishChain(chainDisk, changed, changed); n != 16 || why != FullAge {
		t.Errorf("the chain ends %d nights after the disk's copy, for %q", n, why)
	}
	if n, why := g.finishChain(chainDisk, -1, 0); n != 7 || why != FullChanged {
		t.Errorf("with a disk that is always full, it ends after %d for %q", n, why)
	}
}

func TestHeadersOfPlainFilesAreNoChanges(t *testing.T) {
	d := BackupDisk{Digest: PieceDigestPrefix, StoredBytes: 400 << 10, Incremental: true}
	if size := measureChain(slices.Repeat([]*Backup{{Disks: []BackupDisk{d}}}, 90)); size.total != 0 {
		t.Errorf("a blank disk has %+v", size)
	}
}

// Guests begin on one night, and change 2% a day.
func TestAYearOfDefaultChains(t *testing.T) {
	const guests, nights, changed = 40, 365, chainDisk / 50
	var fulls [nights]int
	var kept [nights / 30]int // at the end of each month
	for n := range guests {
		g := newBackedUpGuest(fmt.Sprint(n), spec.Backup{
			Interval: 24 * time.Hour, Keep: 7, KeepDaily: 14, KeepWeekly: 4, KeepMonthly: 6,
		})
		sent := make([]int64, nights+1) // up to each night
		for night := range nights {
			if g.backUp(chainDisk, changed) != "" {
				fulls[night]++
			}
			sent[night+1] = sent[night] + g.last.Disks[0].StoredBytes
			if night%30 == 29 {
				g.prune()
				kept[night/30] += g.st.Backups.Len()
			}
			if month := sent[night+1] - sent[max(0, night-29)]; month > 3*30*changed {
				t.Fatalf("guest %d has sent %d GiB in the month up to night %d", n, month>>30, night)
			}
		}
	}
	if most := slices.Max(fulls[1:]); most > guests/7 {
		t.Errorf("one night has %d full copies", most)
	}
	if least, most := slices.Min(kept[6:])/guests, slices.Max(kept[6:])/guests; most > 75 || most > least*6/5 {
		t.Errorf("from the seventh month on, a guest keeps %d to %d backups", least, most)
	}
	t.Logf("all guests keep %d backups, and a night has up to %d full ones", kept, slices.Max(fulls[1:]))
}

func TestChainsWithFlaws(t *testing.T) {
	var st State
	var all []*Backup
	for n, b := range []Backup{
		{ID: "full"}, {ID: "good", Parent: "full"}, {ID: "bad", Parent: "good", Damage: "gone"},
		{ID: "on bad", Parent: "bad"}, {ID: "orphan", Parent: "nothing"}, {ID: "own", Parent: "own"},
		{ID: "x", Parent: "y"}, {ID: "y", Parent: "x"}, {ID: "on loop", Parent: "y"},
		{ID: "tenant's", Parent: "full", Instance: "shop/instance.a"},
	} {
		b.At = time.Unix(int64(n), 0)
		st.Backups, all = st.Backups.With(b.ID, &b), append(all, &b)
	}
	for n, length := range []int{1, 2, 3, 4, 1, 1, 2, 2, 3, 1} {
		chain, flaw := st.Chain(all[n])
		if sound := linksOf(all)[all[n].ID].sound; len(chain) != length || (flaw == "") != (n < 2) || sound != (n < 2) {
			t.Errorf("%s has a chain of %d, the flaw %q, and is sound: %v", all[n].ID, len(chain), flaw, sound)
		}
	}
}

func TestEndOfALongChainTakesNoQuota(t *testing.T) {
	st, _ := dailyBackups("FiiiiiiiiiiiFi")
	for level, want := range map[uint32]int64{levelDrift - 1: 14, levelDrift: 9} {
		st.Level = level
		if st.QuotaUsage(nil)[""][spec.QuotaSnapshots] != want {
			t.Errorf("at level %d, a deleted guest's backups count as %v", level, st.QuotaUsage(nil))
		}
	}
}

func TestUnfinishedBackupOfADeletedGuestCounts(t *testing.T) {
	var st State
	st.Unfinished = st.Unfinished.With("u", &UnfinishedBackup{UUID: "u", Instance: "instance.a"})
	if st.QuotaUsage(nil)[""][spec.QuotaSnapshots] != 1 {
		t.Errorf("it counts as %v", st.QuotaUsage(nil))
	}
}

func TestRecordedBackupTakesOverTheUnfinishedOne(t *testing.T) {
	parts := []BackupPart{{Stem: "a.0-001"}, {Stem: "a.0-002"}}
	for stem, stays := range map[string]bool{"a.0-001": false, "b.0-001": true} {
		next := transition{State: State{Level: Level}}
		next.Unfinished = next.Unfinished.With("u", &UnfinishedBackup{Disks: []UnfinishedDisk{{Disk: BackupDisk{Parts: parts}}}})
		next.takeOverUnfinished(&Backup{UUID: "u", Disks: []BackupDisk{{Parts: []BackupPart{{Stem: stem}}}}})
		if (next.Unfinished.Len() == 1) != stays {
			t.Errorf("after a backup with the file %s, %d are unfinished", stem, next.Unfinished.Len())
		}
	}
}
