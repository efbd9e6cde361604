package daemon

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// A server's spec directory offers each valid spec. Invalid specs, other fleets' specs and half-saved files are logged
// and counted, but not offered.
func TestSpecFolder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	save := func(text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(fixture.SmallFleet)
	offers := make(chan folderOffer)
	var fail atomic.Bool
	log := fixture.NewLog()
	c := &cli.Context{Err: &bytes.Buffer{}}
	f := newSpecFolder(c, &config.Config{SpecDir: dir, DataDir: t.TempDir(), Fleet: "default", Mode: state.Sim},
		slog.New(slog.NewTextHandler(log, nil)), dir)
	ctx, cancel := context.WithCancel(t.Context())
	f.seal = func(s *spec.Spec) (*spec.Spec, error) {
		if fail.Load() {
			return nil, errors.New("no key")
		}
		return s, nil
	}
	f.offer = func(o folderOffer) {
		select {
		case offers <- o:
		case <-ctx.Done():
		}
	}
	ended := make(chan struct{})
	go func() { defer close(ended); f.run(ctx) }()
	defer func() { cancel(); <-ended }()
	var judged func(string) // the last offer's callback
	expect := func(hosts int) *spec.Spec {
		t.Helper()
		select {
		case o := <-offers:
			if len(o.Spec.Hosts) != hosts || o.Folder != dir || o.Saved.IsZero() {
				t.Errorf("%d hosts of %s, saved at %v", len(o.Spec.Hosts), o.Folder, o.Saved)
			}
			judged = o.SetVerdict
			return o.Spec
		case <-time.After(2 * time.Minute):
			t.Fatalf("nothing was offered\n%s", log.String())
			return nil
		}
	}
	expect(1)
	save(fixture.SmallFleet + `host "b" { uri = "sim://b" }`)
	expect(2)
	early := judged

	save(fixture.SmallFleet + `host "b" { url = "sim://b" }`)
	log.Wait(t, "level=ERROR msg=\"Unsupported argument\"")
	log.Wait(t, "the last good spec stays applied")
	if now := f.Tracker.Status(); now.Refused != 1 || now.Problem == "" || now.Since.IsZero() || now.Good.IsZero() {
		t.Errorf("%+v", now)
	}
	save(fixture.SmallFleet)
	log.Wait(t, "looks half-saved")
	save(fixture.SmallFleet + `novaplan { fleet = "other" }`)
	log.Wait(t, `this server is for fleet \"default\"`)
	save(strings.ReplaceAll(fixture.SmallFleet, "sim://a", "qemu:///system"))
	log.Wait(t, "this spec is for real hosts")
	save(fixture.SmallFleet + `host "c" { uri = "sim://c" }`)
	expect(2)
	if now := f.Tracker.Status(); now.Problem != "" || now.Refused != 4 {
		t.Errorf("%+v", now)
	}

	// The leader's verdict on an offer stands until there is newer information about the directory.
	for _, problem := range []string{"b can't be reached", "b can't be reached"} {
		judged(problem)
		if now := f.Tracker.Status(); now.Problem != problem || now.Since.IsZero() || now.Refused != 5 {
			t.Errorf("%+v", now)
		}
	}
	f.Tracker.ClearVerdict() // leadership was lost and regained
	if now := f.Tracker.Status(); now.Problem != "" || !now.Since.IsZero() {
		t.Errorf("%+v", now)
	}
	judged("b can't be reached")
	early("")
	if now := f.Tracker.Status(); now.Problem == "" {
		t.Error("what was said of an earlier offer counts")
	}
	judged("")
	if now := f.Tracker.Status(); now.Problem != "" || !now.Since.IsZero() || now.Refused != 6 {
		t.Errorf("%+v", now)
	}

	fail.Store(true)
	save(fixture.SmallFleet + "host \"c\" { uri = \"sim://c\" }\nhost \"d\" { uri = \"sim://d\" }")
	log.Wait(t, "no key")
	f.Tracker.ClearVerdict()
	if now := f.Tracker.Status(); now.Problem != "no key" || now.Refused != 7 {
		t.Errorf("%+v", now)
	}
}

// A higher level lets the record keep more about the same files.
func TestSpecIsOfferedAgainAtAHigherLevel(t *testing.T) {
	dir := t.TempDir()
	f := newSpecFolder(&cli.Context{}, &config.Config{SpecDir: dir}, slog.New(slog.DiscardHandler), dir)
	level, offers := state.Floor, 0
	f.level, f.offer = func() uint32 { return level }, func(folderOffer) { offers++ }
	f.Last = &watch.Folder{Dir: dir}
	f.Accept(&spec.Spec{})
	f.sendOffer(f.Tracker.LastGood)
	for _, step := range []struct {
		level  uint32
		offers int
	}{{state.Floor, 1}, {state.Level, 2}, {state.Level, 2}} {
		level = step.level
		if f.reofferIfRaised(); offers != step.offers {
			t.Errorf("%d offers at level %d, want %d", offers, level, step.offers)
		}
	}
}
