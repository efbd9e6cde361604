package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// dailyBackups returns a record with a backup at noon of each day from 1 January 2026, a Thursday, on. A letter is F
// for a full one, i for an incremental one, D for a full one that is damaged, and P for one that is pinned.
func dailyBackups(kinds string) (st State, last *Backup) {
	for n, kind := range kinds {
		b := &Backup{
			ID: fmt.Sprint(n + 1), UUID: "u", Instance: "instance.a", Pinned: kind == 'P',
			At: time.Date(2026, 1, n+1, 12, 0, 0, 0, time.UTC), Store: BackupStore{Folder: "f"},
		}
		if kind == 'i' {
			b.Parent = last.ID
		}
		if kind == 'D' {
			b.Damage = "gone"
		}
		st.Backups, last = st.Backups.With(b.ID, b), b
	}
	return st, last
}

func TestPrunable(t *testing.T) {
	for _, c := range []struct {
		name, kinds string
		rules       spec.Backup
		kept        string // days of the year
	}{
		{"the last", "FFFF", spec.Backup{Keep: 2}, "4 3"},
		{"a chain stays whole", "FiFiii", spec.Backup{Keep: 1}, "6 5 4 3"},
		{"the end of a chain can go", "FiiiFiiF", spec.Backup{Keep: 1, KeepWeekly: 2}, "8 4 3 2 1"},
		{"days", "FFFFF", spec.Backup{Keep: 1, KeepDaily: 3}, "5 4 3"},
		{"months", strings.Repeat("F", 61), spec.Backup{Keep: 1, KeepMonthly: 3}, "61 59 31"},
		{"damage displaces nothing", "FFDiF", spec.Backup{Keep: 2}, "5 4 3 2"},
		{"pinned", "PFF", spec.Backup{Keep: 1}, "3 1"},
		{"no rule", "FF", spec.Backup{}, "2"},
	} {
		st, made := dailyBackups(c.kinds)
		pruned := st.Prunable(made, &c.rules)
		var kept []string
		for _, b := range st.BackupsOf("u") {
			if !slices.Contains(pruned, b) {
				kept = append(kept, b.ID)
			}
		}
		if got := strings.Join(kept, " "); got != c.kept {
			t.Errorf("%s: kept %s, want %s", c.name, got, c.kept)
		}
	}
}

func TestPastMonthKeepsAShortChain(t *testing.T) {
	long := "F" + strings.Repeat("i", 30)
	for _, c := range []struct {
		name, kinds     string
		fullEvery, kept int
	}{
		{"the seventh of January", long + "Fi", 0, 7 + 2},
		{"February has no short one", long + strings.Repeat("i", 29) + "Fi", 0, 59 + 2},
		{"full_every", long + "Fi", 31, 31 + 2},
	} {
		st, made := dailyBackups(c.kinds)
		old := st.Prunable(made, &spec.Backup{KeepMonthly: 3, FullEvery: c.fullEvery})
		if kept := len(c.kinds) - len(old); kept != c.kept {
			t.Errorf("%s: %d backups stay, want %d", c.name, kept, c.kept)
		}
	}
}

func TestTenantsFolderStaysInItsTree(t *testing.T) {
	for _, folder := range []string{"../other", "/etc", `..\other`, "a/../../b", "c:x", ""} {
		if spec.CheckBackupFolder(folder, "shop") == nil {
			t.Errorf("a tenant may name %q", folder)
		}
	}
	if got := FolderStore("../../x", "shop").Folder; got != "stacks/shop/x" {
		t.Errorf("the folder is %s", got)
	}
}
