package state

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

var rewrite = flag.String("rewrite-golden", "",
	"write this golden log anew, such as level15.log; only before its level is released")

func TestCommandsSurviveEncoding(t *testing.T) {
	want := Entry{
		At: time.Date(2026, 11, 23, 9, 0, 0, 5, time.UTC), ClockStepped: true, Command: Command{Restore: &RecordFound{
			Instances: []Instance{{Address: web0, UUID: "u", Host: h0,
				CreatedAt: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}}, By: "me",
		}},
	}
	data, err := EncodeCommand(want)
	if err != nil {
		t.Fatal(err)
	}
	got, err := DecodeCommand(data)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestNewerLogsHalt(t *testing.T) {
	unknownCommand, _ := encoder.Marshal(map[string]any{
		"at": time.Now().UTC(), "command": map[string]any{"teleport": map[string]any{}},
	})
	unknownField, _ := encoder.Marshal(map[string]any{
		"at":      time.Now().UTC(),
		"command": map[string]any{"start": map[string]any{"operation": "1", "epoch": 1, "gently": true}},
	})
	for name, data := range map[string][]byte{
		"format":  frameBody(2, unknownCommand),
		"command": frameBody(commandVersion, unknownCommand),
		"field":   frameBody(commandVersion, unknownField),
		"level":   mustEncode(t, Command{RaiseLevel: &RaiseLevel{Level: Level + 1}}),
		"birth":   mustEncode(t, Command{Bootstrap: &Bootstrap{Level: Level + 1}}),
	} {
		if _, err := DecodeCommand(data); !errors.Is(err, ErrNewer) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func mustEncode(t testing.TB, c Command) []byte {
	t.Helper()
	data, err := EncodeCommand(Entry{Command: c})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestDamagedCommands(t *testing.T) {
	whole := mustEncode(t, start("1"))
	for i := 1; i < len(whole); i++ {
		broken := bytes.Clone(whole)
		broken[i] ^= 1
		if _, err := DecodeCommand(broken); !errors.Is(err, ErrCorrupt) {
			t.Errorf("byte %d changed: %v", i, err)
		}
		if _, err := DecodeCommand(whole[:i]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("cut at %d: %v", i, err)
		}
	}
}

func FuzzDecodeCommand(f *testing.F) {
	f.Add(mustEncode(f, start("1"))[5:])
	f.Fuzz(func(t *testing.T, body []byte) {
		e, err := DecodeCommand(frameBody(commandVersion, body))
		if err != nil {
			return
		}
		_, _ = Apply(State{}, e)
		m := machineWithSpec(t, fleet(1, 1))
		e.Term = 1
		_, _ = Apply(m.st, e)
	})
}

func TestSnapshotsNoticeDamage(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 2))
	m.approve(nil, createOp("1", web0, h0))
	var b bytes.Buffer
	if err := Snapshot(m.st, &b); err != nil {
		t.Fatal(err)
	}
	whole := b.Bytes()
	for i := range whole {
		broken := bytes.Clone(whole)
		broken[i] ^= 0x10
		st, err := Restored(bytes.NewReader(broken))
		if err == nil && Digest(st) != Digest(m.st) {
			t.Fatalf("byte %d changed: another state, no error", i)
		}
		if _, err := Restored(bytes.NewReader(whole[:i])); err == nil {
			t.Fatalf("cut at %d: no error", i)
		}
	}
	newer := bytes.Clone(whole)
	newer[len(snapshotMagic)]++
	if _, err := Restored(bytes.NewReader(newer)); !errors.Is(err, ErrNewer) {
		t.Errorf("a newer format: %v", err)
	}
}

// golden maps each level's golden log to the scenario that produces it.
var golden = map[string]func(*testing.T) *machine{
	"level4.log": exerciseLifecycle, "level6.log": exerciseStacks, "level7.log": exerciseClients,
	"level7-export.log": exerciseExport, "level8.log": exerciseAdoption, "level8-disks.log": exerciseDisks,
	"level9.log": exerciseIdentity, "level10.log": exerciseMaintenance, "level11.log": exerciseTenantBounds,
	"level12.log": exerciseRealSize, "level12-recovery.log": exerciseRecovery,
	"level13.log": exerciseReplicas, "level14.log": exerciseFailover, "level15.log": exerciseDepartures,
	"level15-guests.log": exerciseSplitRestart,
}

// TestGoldenLog replays logs with the digests that releases gave them: I4. Their digests must never change; new behaviour is gated
// by a level and gets a log of its own. level4-fleet.log is the record of a simulated fleet that was created, resized,
// rebuilt, drained, shelved, rescued and renamed with the commands of that release.
func TestGoldenLog(t *testing.T) {
	if live := golden[*rewrite]; live != nil {
		writeGolden(t, filepath.Join("testdata", *rewrite), live(t))
	}
	logs, err := filepath.Glob("testdata/level*.log")
	if err != nil || len(logs) <= len(golden) {
		t.Fatalf("%d logs, %v", len(logs), err)
	}
	for _, path := range logs {
		t.Run(filepath.Base(path), func(t *testing.T) { replayGolden(t, path) })
	}
}

func replayGolden(t *testing.T, path string) {
	want, err := os.ReadFile(path + ".digest")
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var st State
	var entries []goldenEntry
	if err := decode(data, &entries); err != nil {
		t.Fatal(err)
	}
	for i, entry := range entries {
		e, err := DecodeCommand(entry.Data)
		if err != nil {
			t.Fatalf("entry %d: %v", i+1, err)
		}
		again, err := EncodeCommand(e)
		if err != nil || !bytes.Equal(again, entry.Data) {
			t.Errorf("entry %d encodes differently now (%v)", i+1, err)
		}
		e.Index, e.Term = uint64(i+1), entry.Term
		st, _ = Apply(st, e)
	}
	if got := Digest(st); got != string(bytes.TrimSpace(want)) {
		t.Errorf("the golden log gives %s, it gave %s", got, want)
	}
}

type goldenEntry struct {
	Term uint64 `json:"term"`
	Data []byte `json:"data"`
}

func writeGolden(t *testing.T, path string, m *machine) {
	entries := make([]goldenEntry, len(m.log))
	for i := range m.log {
		entries[i] = goldenEntry{m.terms[i], m.log[i]}
	}
	data, err := encoder.Marshal(entries)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".digest", []byte(Digest(m.st)+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}
