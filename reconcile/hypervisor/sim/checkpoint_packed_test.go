package sim

import (
	"bufio"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// readFixture returns a journal that an earlier version wrote. Files that differ only in their extension hold the same
// world. The version that wrote "newer" had more fields.
func readFixture(t *testing.T, name string) string {
	data, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	return string(data)
}

func openJournalText(t *testing.T, journal string) (*World, error) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, journalName), []byte(journal), 0o600))
	w, err := OpenCopy(dir, Options{})
	if err == nil {
		t.Cleanup(func() { w.Close() })
	}
	return w, err
}

func TestEveryKindOfCheckpointIsReadWhole(t *testing.T) {
	read := func(t *testing.T, journal string) (lines []string, checkpoint string) {
		w, err := openJournalText(t, journal+`[{"k":"host","h":"late","v":{"deaf":true}}]`+"\n")
		must(t, err)
		if _, scheduled := w.schedule.NextTime(); !scheduled {
			t.Error("the guest that is shutting down will never go off")
		}
		var asLines, asCheckpoint strings.Builder
		must(t, w.writeLines(&asLines))
		delete(w.hosts, "late")
		must(t, w.writeCheckpoint(&asCheckpoint))
		return slices.Sorted(strings.Lines(asLines.String())), asCheckpoint.String()
	}
	for _, name := range []string{"older.packed", "older.summarized", "newer.summarized"} {
		t.Run(name, func(t *testing.T) {
			want, _ := read(t, readFixture(t, strings.TrimSuffix(name, filepath.Ext(name))+".lines"))
			got, rewritten := read(t, readFixture(t, name))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
			got, _ = read(t, rewritten)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("after it was written again: %s", diff)
			}
		})
	}
}

func TestAPackedFieldOfAnotherVersionIsRefused(t *testing.T) {
	for _, field := range []string{".Domains.Def.NAME text", ".Domains.Def.Name uint"} {
		journal := strings.Replace(readFixture(t, "newer.summarized"), ".Domains.Def.Name text", field, 1)
		if _, err := openJournalText(t, journal); err == nil || !strings.Contains(err.Error(), "another version") {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestADamagedPackedCheckpointIsRefused(t *testing.T) {
	whole := readFixture(t, "newer.summarized")
	read := func(journal string) error {
		return New(Options{}).readCheckpoint(bufio.NewReader(strings.NewReader(journal)))
	}
	for at := len(whole) - 1; at >= len(summarizedLine); at -= 23 {
		if read(whole[:at]) == nil {
			t.Errorf("%d of %d bytes were accepted", at, len(whole))
		}
		changed := []byte(whole)
		changed[at] ^= 0x7f
		_ = read(string(changed)) // There is no checksum, so only a panic is wrong.
	}
}
