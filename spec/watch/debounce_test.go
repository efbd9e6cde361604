package watch

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fakeFolder is an in-memory directory with its change notifications.
type fakeFolder struct {
	mu     sync.Mutex
	files  map[string]string
	hints  chan struct{}
	saves  int
	atWork string
	torn   bool
	scans  int
}

func newFakeFolder() *fakeFolder {
	return &fakeFolder{files: map[string]string{}, hints: make(chan struct{}, 1)}
}

func (d *fakeFolder) events() <-chan struct{} { return d.hints }
func (d *fakeFolder) watch(watchSet)          {}
func (d *fakeFolder) close()                  {}

func (d *fakeFolder) scan(included []string) scanResult {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.scans++
	s := scanResult{files: map[string][]byte{}, sums: map[string]Sum{}, fingerprint: fmt.Sprint(d.saves), torn: d.torn}
	for name, content := range d.files {
		if !strings.HasPrefix(name, "/") {
			s.files[name], s.sums[name] = []byte(content), SumOf([]byte(content))
		}
	}
	for _, path := range included {
		s.sums[path] = SumOf([]byte(d.files[path]))
	}
	return s
}

func (d *fakeFolder) fingerprint([]string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fmt.Sprint(d.saves)
}

func (d *fakeFolder) checkWriters([]string) string { return "" }

func (d *fakeFolder) checkGitLock() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.atWork
}

// set modifies the fake folder.
func (d *fakeFolder) set(change func(d *fakeFolder)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d)
}

func (d *fakeFolder) watchSet([]string) watchSet { return watchSet{} }

func (d *fakeFolder) hint() {
	select {
	case d.hints <- struct{}{}:
	default:
	}
}

// save writes a file and sends a notification.
func (d *fakeFolder) save(name, content string) {
	d.write(name, content)
	d.hint()
}

func (d *fakeFolder) write(name, content string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[name] = content
	d.saves++
}

// script runs a watcher over a fakeFolder in virtual time.
type script struct {
	*fakeFolder
	*Watcher
	t     *testing.T
	began time.Time
}

func runScript(t *testing.T, opts Options, files contents, act func(s *script)) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{fakeFolder: newFakeFolder(), Watcher: New("/desk", opts), t: t, began: time.Now()}
		maps.Copy(s.files, files)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = (&debouncer{w: s.Watcher, source: s.fakeFolder, scanner: s.fakeFolder}).run(ctx) }()
		act(s)
		cancel()
		synctest.Wait()
	})
}

func (s *script) advance(d time.Duration) {
	s.t.Helper()
	time.Sleep(d)
	synctest.Wait()
}

// expect checks that the next delivery has these files and arrives exactly at the given time since the script began.
func (s *script) expect(at time.Duration, files map[string]string) Folder {
	s.t.Helper()
	select {
	case f := <-s.Folders():
		got := map[string]string{}
		for name, content := range f.Files {
			got[name] = string(content)
		}
		if diff := cmp.Diff(files, got); diff != "" {
			s.t.Error(diff)
		}
		if took := time.Since(s.began); took != at {
			s.t.Errorf("delivered after %v, want %v", took, at)
		}
		return f
	case <-time.After(time.Hour):
		s.t.Fatal("nothing was delivered")
		return Folder{}
	}
}

func (s *script) expectNothing(within time.Duration) {
	s.t.Helper()
	select {
	case f := <-s.Folders():
		s.t.Errorf("delivered %v after %v", f.Files, time.Since(s.began))
	case <-time.After(within):
	}
}

type contents = map[string]string

const ms = time.Millisecond

func TestFirstScanIsDelivered(t *testing.T) {
	runScript(t, Options{}, nil, func(s *script) {
		s.expect(0, contents{})
		s.expectNothing(time.Hour)
	})
}

func TestSaveIsDeliveredAfterQuiet(t *testing.T) {
	runScript(t, Options{}, nil, func(s *script) {
		s.expect(0, contents{})
		s.advance(1000 * ms)
		s.save("a", "1")
		s.advance(150 * ms)
		s.save("b", "1")
		f := s.expect(1350*ms, contents{"a": "1", "b": "1"})
		if want := s.began.Add(1150 * ms); !f.Changed.Equal(want) {
			t.Errorf("changed at %v, want %v", f.Changed, want)
		}
	})
}

// A writer that never pauses doesn't keep a change back for ever.
func TestWritingThatGoesOnIsCutOff(t *testing.T) {
	runScript(t, Options{AtMost: time.Second}, nil, func(s *script) {
		s.expect(0, contents{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 20 {
				s.save("log", fmt.Sprint(i))
				time.Sleep(130 * ms)
			}
		}()
		s.expect(1000*ms, contents{"log": "7"})
		<-done
		s.advance(time.Second)
		s.expect(3600*ms, contents{"log": "19"})
	})
}

func TestTouchIsNotDelivered(t *testing.T) {
	runScript(t, Options{}, contents{"a": "1"}, func(s *script) {
		s.expect(0, contents{"a": "1"})
		s.save("a", "1")
		s.expectNothing(time.Minute)
		s.save("a", "2")
		s.advance(100 * ms)
		s.save("a", "1")
		s.expectNothing(time.Minute)
	})
}

// While the consumer is busy, only the newest state is kept, and a reverted change isn't delivered.
func TestChangesAreMerged(t *testing.T) {
	runScript(t, Options{}, nil, func(s *script) {
		s.expect(0, contents{})
		for i := range 5 {
			s.save("a", fmt.Sprint(i))
			s.advance(time.Second)
		}
		s.expect(5000*ms, contents{"a": "4"})
		s.save("a", "5")
		s.advance(time.Second)
		s.save("a", "4")
		s.advance(time.Second)
		s.expectNothing(time.Minute)
	})
}

func TestLostNotificationIsMadeUpForByPolling(t *testing.T) {
	runScript(t, Options{Poll: 7 * time.Second}, nil, func(s *script) {
		s.expect(0, contents{})
		s.advance(time.Second)
		s.write("a", "1")
		s.expect(7200*ms, contents{"a": "1"})
	})
}

func TestGitIsWaitedFor(t *testing.T) {
	notices := make(chan string, 9)
	opts := Options{Notice: func(text string) { notices <- text }}
	runScript(t, opts, nil, func(s *script) {
		s.expect(0, contents{})
		s.set(func(d *fakeFolder) { d.atWork = "git is at work" })
		for i := range 300 {
			s.save(fmt.Sprintf("f%d", i%3), fmt.Sprint(i))
			s.advance(10 * ms)
		}
		s.expectNothing(time.Second)
		if len(notices) > 0 {
			t.Errorf("a short wait made words: %q", <-notices)
		}
		s.expectNothing(time.Minute + 50*ms)
		s.set(func(d *fakeFolder) { d.atWork = "" })
		if f := s.expect(64200*ms, contents{"f0": "297", "f1": "298", "f2": "299"}); !f.Git {
			t.Error("git isn't mentioned")
		}
		s.save("f0", "300")
		if f := s.expect(64400*ms, contents{"f0": "300", "f1": "298", "f2": "299"}); f.Git {
			t.Error("git is mentioned, and had nothing to do with it")
		}
	})
	if len(notices) != 1 {
		t.Errorf("%d notices, want 1", len(notices))
	}
}

func TestTornFileIsReadAgain(t *testing.T) {
	runScript(t, Options{AtMost: time.Second}, nil, func(s *script) {
		s.expect(0, contents{})
		s.set(func(d *fakeFolder) { d.torn = true })
		s.save("a", "1")
		s.expectNothing(time.Minute + 50*ms)
		s.set(func(d *fakeFolder) { d.torn = false })
		s.expect(time.Minute+200*ms, contents{"a": "1"})
	})
}

func TestIncludedFilesCount(t *testing.T) {
	runScript(t, Options{}, contents{"a": "1", "/t": "template"}, func(s *script) {
		s.expect(0, contents{"a": "1"})
		s.Include(map[string]Sum{"/t": SumOf([]byte("template"))})
		s.expectNothing(time.Minute)
		s.save("/t", "other")
		s.expect(time.Minute+200*ms, contents{"a": "1"})
		s.Include(nil)
		s.save("/t", "nobody cares")
		s.expectNothing(time.Minute)
	})
}

// A change between the consumer reading a file and including it is delivered.
func TestChangeBeforeIncludeIsSeen(t *testing.T) {
	runScript(t, Options{}, nil, func(s *script) {
		s.expect(0, contents{})
		s.write("/t", "new")
		s.Include(map[string]Sum{"/t": SumOf([]byte("old"))})
		s.expect(200*ms, contents{})
		s.expectNothing(time.Minute)
	})
}

func TestAgainDeliversTheNextSave(t *testing.T) {
	runScript(t, Options{}, contents{"a": "1"}, func(s *script) {
		s.expect(0, contents{"a": "1"})
		s.AgainOr(func() bool { return false })
		s.expectNothing(time.Minute)
		s.save("a", "1")
		s.expect(time.Minute+200*ms, contents{"a": "1"})
		s.save("a", "1")
		s.expectNothing(time.Minute)
		s.save("a", "1") // a save before the call to AgainOr counts too
		s.advance(time.Second)
		s.AgainOr(func() bool { return false })
		s.expect(121400*ms, contents{"a": "1"})
	})
}

// Scans are expensive, so a burst of a thousand hints causes only two.
func TestHintsAreCoalesced(t *testing.T) {
	runScript(t, Options{}, nil, func(s *script) {
		s.expect(0, contents{})
		before := s.scans
		for i := range 1000 {
			s.save("a", fmt.Sprint(i))
		}
		s.expect(200*ms, contents{"a": "999"})
		if n := s.scans - before; n > 2 {
			t.Errorf("%d looks", n)
		}
	})
}

func TestAgainOrDeliversWithoutASave(t *testing.T) {
	runScript(t, Options{}, contents{"a": "1"}, func(s *script) {
		s.expect(0, contents{"a": "1"})
		s.AgainOr(func() bool { return time.Since(s.began) > 61*time.Second })
		s.expectNothing(time.Minute)
		s.expect(62200*ms, contents{"a": "1"})
		s.expectNothing(time.Minute)
	})
}
