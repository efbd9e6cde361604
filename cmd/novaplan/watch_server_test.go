package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// journal is a log that may be read while it is written.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
	news chan struct{}
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	select {
	case j.news <- struct{}{}:
	default:
	}
	return j.text.Write(p)
}

// wait returns when the log holds text.
func (j *journal) wait(t *testing.T, text string) {
	t.Helper()
	for late := time.After(20 * time.Second); ; {
		j.mu.Lock()
		found := strings.Contains(j.text.String(), text)
		j.mu.Unlock()
		if found {
			return
		}
		select {
		case <-j.news:
		case <-late:
			t.Fatalf("no %q in\n%s", text, j.text.String())
		}
	}
}

// A server's folder offers what it says whenever that is without mistakes; mistakes, other fleets and half-saved files
// are logged, counted, and offer nothing.
func TestSpecFolder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	save := func(text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(smallFleet)
	offers := make(chan folderOffer)
	var fail atomic.Bool
	log := newJournal()
	c := &cli{Err: &bytes.Buffer{}}
	f := c.newSpecFolder(&serverConfig{SpecDir: dir, DataDir: t.TempDir(), Fleet: "default", Mode: state.Sim},
		slog.New(slog.NewTextHandler(log, nil)))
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
	var judged func(string) // of the last offer
	expect := func(hosts int) *spec.Spec {
		t.Helper()
		select {
		case o := <-offers:
			if len(o.Spec.Hosts) != hosts || o.Folder != dir || o.Saved.IsZero() {
				t.Errorf("%d hosts of %s, saved at %v", len(o.Spec.Hosts), o.Folder, o.Saved)
			}
			judged = o.Judged
			return o.Spec
		case <-time.After(20 * time.Second):
			t.Fatalf("nothing was offered\n%s", log.String())
			return nil
		}
	}
	expect(1)
	save(smallFleet + `host "b" { uri = "sim://b" }`)
	expect(2)
	early := judged

	save(smallFleet + `host "b" { url = "sim://b" }`)
	log.wait(t, "level=ERROR msg=\"Unsupported argument\"")
	log.wait(t, "the last good spec stays in force")
	if now := f.good.standing(); now.Refused != 1 || now.Problem == "" || now.Since.IsZero() || now.Good.IsZero() {
		t.Errorf("%+v", now)
	}
	save(smallFleet)
	log.wait(t, "looks half-saved")
	save(smallFleet + `novaplan { fleet = "other" }`)
	log.wait(t, `this server is for fleet \"default\"`)
	save(strings.ReplaceAll(smallFleet, "sim://a", "qemu:///system"))
	log.wait(t, "this spec is for real hosts")
	save(smallFleet + `host "c" { uri = "sim://c" }`)
	expect(2)
	if now := f.good.standing(); now.Problem != "" || now.Refused != 4 {
		t.Errorf("%+v", now)
	}

	// What the leader says of an offer counts, until something else is known about the folder.
	for _, problem := range []string{"b can't be reached", "b can't be reached"} {
		judged(problem)
		if now := f.good.standing(); now.Problem != problem || now.Since.IsZero() || now.Refused != 5 {
			t.Errorf("%+v", now)
		}
	}
	f.good.forget() // the leader is another now, and this one again
	if now := f.good.standing(); now.Problem != "" || !now.Since.IsZero() {
		t.Errorf("%+v", now)
	}
	judged("b can't be reached")
	early("")
	if now := f.good.standing(); now.Problem == "" {
		t.Error("what was said of an earlier offer counts")
	}
	judged("")
	if now := f.good.standing(); now.Problem != "" || !now.Since.IsZero() || now.Refused != 6 {
		t.Errorf("%+v", now)
	}

	fail.Store(true)
	save(smallFleet + "host \"c\" { uri = \"sim://c\" }\nhost \"d\" { uri = \"sim://d\" }")
	log.wait(t, "no key")
	f.good.forget()
	if now := f.good.standing(); now.Problem != "no key" || now.Refused != 7 {
		t.Errorf("%+v", now)
	}
}

// newJournal returns an empty log.
func newJournal() *journal { return &journal{news: make(chan struct{}, 1)} }

// String returns everything that was written so far.
func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}
