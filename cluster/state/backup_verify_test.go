package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// readInTurn lets the nights of half a year pass over 4 chains of 10 backups. It returns the bytes that each night
// reads, and how often each backup is read.
func readInTurn(guest spec.Address, budget int) (nights []int64, reads map[string]int) {
	const day = 24 * time.Hour
	st, now := State{Level: Level}, time.Date(2027, 1, 1, 1, 0, 0, 0, time.UTC)
	var newest *Backup
	for n := range 40 {
		at := now.Add(time.Duration(n-40) * day)
		b := &Backup{ID: fmt.Sprint("b", n), Instance: guest, UUID: "u", At: at, Checked: at.Add(time.Hour)}
		b.Disks = []BackupDisk{{StoredBytes: 1000}}
		if n%10 > 0 {
			b.Parent, b.Disks[0].StoredBytes = newest.ID, 20
		}
		st.Backups, newest = st.Backups.With(b.ID, b), b
	}
	reads, nights = map[string]int{}, make([]int64, 180)
	for night := range nights {
		for _, old := range st.Reindex().ToVerify(newest, &spec.Backup{Interval: day, VerifyBudget: budget}, now) {
			b := *old
			b.Checked = now
			st.Backups = st.Backups.With(b.ID, &b)
			nights[night] += b.StoredBytes()
			reads[b.ID]++
		}
		now = now.Add(day)
	}
	return nights, reads
}

func TestOldBackupsAreReadInTurnWithinTheBudget(t *testing.T) {
	for budget, perMonth := range map[int]int64{1: 10, 100: 1000, 0: 2000, 1000: 4720} {
		nights, reads := readInTurn("instance.db", budget)
		var total int64
		for _, bytes := range nights {
			total += bytes
		}
		if total > 6*perMonth+1000 || total < 6*perMonth*2/3 {
			t.Errorf("a budget of %d%% reads %d bytes in six months", budget, total)
		}
		for n := range 40 {
			if first, this := reads["b0"], reads[fmt.Sprint("b", n)]; this > first || this < first-1 {
				t.Errorf("with %d%%, the oldest backup is read %d times, and number %d is %d times", budget, first, n, this)
			}
		}
	}
}

func TestGuestsReadTheirFullBackupsOnDifferentNights(t *testing.T) {
	var firstWeek [7]int64
	for n := range 70 {
		nights, _ := readInTurn(spec.NewAddress("instance", "vm").Index(n), 0)
		for night := range firstWeek {
			firstWeek[night] += nights[night] / 1000
		}
	}
	for night, full := range firstWeek {
		if full == 0 || full > 20 {
			t.Errorf("%d of 70 guests read a full backup in night %d", full, night)
		}
	}
}
