package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func TestBackupIndexFollowsEveryEdit(t *testing.T) {
	random, st := rand.New(rand.NewPCG(1, 2)), State{}
	for step := range 1000 {
		n := random.IntN(100)
		b := &Backup{
			ID: fmt.Sprint(n), UUID: fmt.Sprint(random.IntN(3)), At: time.Unix(int64(n), 0),
			Instance: []spec.Address{"instance.a", "shop/instance.a"}[random.IntN(2)],
			Parent:   []string{"", fmt.Sprint(n - 1)}[random.IntN(2)],
		}
		st.Backups = st.Backups.With(b.ID, b)
		if random.IntN(3) == 0 {
			st.Backups = st.Backups.Without(b.ID)
		}
		if random.IntN(4) == 0 {
			st, _ = Apply(st, Entry{Index: st.Index + 1})
		}
		var all []*Backup
		var last time.Time
		ofShop := 0
		for _, other := range st.Backups.All() {
			if other.Instance.Tenant() == "shop" {
				ofShop++
			}
			if other.UUID != b.UUID {
				continue
			}
			all = append(all, other)
			if _, flaw := st.Chain(other); flaw == "" && other.At.After(last) {
				last = other.At
			}
		}
		slices.SortFunc(all, newestBackupFirst)
		counted, _ := st.indexedBackups().tenants.Get("shop")
		if !slices.Equal(st.BackupsOf(b.UUID), all) || maps.Collect(st.LastBackups())[b.UUID] != last || counted != ofShop {
			t.Fatalf("after step %d, the index differs from the table", step)
		}
		fresh := State{Backups: st.Backups}
		if !reflect.DeepEqual(slices.Collect(st.backupGroups()), slices.Collect(fresh.backupGroups())) {
			t.Fatalf("after step %d, the groups differ from those of a new index", step)
		}
	}
}

// fleetWithBackups returns a record whose guests have two chains of 30 backups each.
func fleetWithBackups(guests int) State {
	st := State{Level: levelDrift, Time: time.Unix(1<<30, 0)}
	st.Backups = st.Backups.Edit(func(put func(string, *Backup), _ func(string)) {
		for n := range guests {
			in := &Instance{Address: spec.Address(fmt.Sprint("instance.g", n)), UUID: fmt.Sprint(n)}
			st.Instances = st.Instances.With(string(in.Address), in)
			for night := range 60 {
				b := &Backup{ID: fmt.Sprint(n, "-", night), UUID: in.UUID, Instance: in.Address}
				b.At = time.Unix(int64(night)*86400, 0)
				if night%30 > 0 {
					b.Parent = fmt.Sprint(n, "-", night-1)
				}
				put(b.ID, b)
			}
		}
	})
	return st.Reindex()
}

// BenchmarkOneBackup measures the record's share of a backup: choosing its parent, recording it, and pruning.
func BenchmarkOneBackup(b *testing.B) {
	for _, guests := range []int{20, 2000} {
		st, rules := fleetWithBackups(guests), &spec.Backup{Keep: 7}
		b.Run(fmt.Sprint("beside ", st.Backups.Len()), func(b *testing.B) {
			for b.Loop() {
				chain, _ := st.Chain(st.BackupsOf("1")[0])
				st.ChainEnd(chain, rules, st.Time)
				made := Backup{ID: "1-60", UUID: "1", Instance: "instance.g1", Parent: "1-59", At: st.Time}
				t := transition{State: st}
				t.noteBackups(&Operation{}, &BackupNews{Put: []Backup{made}, Checked: map[string]string{"1-59": ""}})
				after := t.indexedLike(&st)
				if old := after.Prunable(&made, rules); len(old) != 30 || after.Dependent([]string{old[0].ID}) != nil {
					b.Fatalf("%d can be pruned", len(old))
				}
			}
		})
	}
}

// BenchmarkBackupsInAPlan measures what each plan asks about the backups of 2,000 guests.
func BenchmarkBackupsInAPlan(b *testing.B) {
	st := fleetWithBackups(2000)
	for b.Loop() {
		if len(maps.Collect(st.LastBackups())) != 2000 || len(slices.Collect(st.DistinctBackups())) != 2000 {
			b.Fatal("guests are missing")
		}
	}
}

func BenchmarkIndexOfBackups(b *testing.B) {
	st := State{Backups: fleetWithBackups(2000).Backups}
	for b.Loop() {
		st.indexedBackups()
	}
}
