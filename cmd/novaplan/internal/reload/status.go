package reload

import (
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// Tracker holds the last valid spec, which stays applied whatever happens to the folder, and the folder's current
// problem. Its methods are safe for concurrent use, except UnchangedNote, which reads LastGood.
type Tracker struct {
	files    map[string][]byte
	LastGood *spec.Spec // not sealed; nil until a spec was accepted

	mu      sync.Mutex
	status  Status
	version int // incremented by each acceptance or refusal
}

// Status is the state of a watched folder.
type Status struct {
	Problem     string    // why its spec is not in force, or ""
	Since       time.Time // when the problem began
	Good        time.Time // when the folder was last valid; zero if never
	Refused     int       // how often it was refused
	fromVerdict bool      // Problem is a verdict on a valid spec
}

// ToWire converts the status of the folder at path for the API.
func (s Status) ToWire(path string) *wire.Folder {
	lines := strings.Split(s.Problem, "\n")
	return &wire.Folder{
		Path: path, Problem: lines[0], Detail: lines[1:], Since: s.Since, Good: s.Good, Refused: s.Refused,
	}
}

// Status returns the folder's current status.
func (t *Tracker) Status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status
}

// Refuse notes why the folder's current content cannot come into force.
func (t *Tracker) Refuse(problem string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.status.Problem == "" {
		t.status.Since = time.Now()
	}
	if t.status.Problem != problem || t.status.fromVerdict { // A retry with the same problem does not count.
		t.status.Refused++
	}
	t.status.Problem, t.status.fromVerdict = problem, false
	t.version++
}

// VerdictFunc returns a function that sets why the current valid spec is not applied, or clears that with "". The
// function may be called repeatedly from any goroutine. It has no effect after the next acceptance or refusal.
func (t *Tracker) VerdictFunc() func(problem string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	version := t.version
	return func(problem string) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.version != version || problem == t.status.Problem {
			return
		}
		t.status.Problem, t.status.Since, t.status.fromVerdict = problem, time.Time{}, problem != ""
		if problem != "" {
			t.status.Since = time.Now()
			t.status.Refused++
		}
	}
}

// ClearVerdict removes a problem that was set through VerdictFunc.
func (t *Tracker) ClearVerdict() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.status.fromVerdict {
		t.status.Problem, t.status.Since, t.status.fromVerdict = "", time.Time{}, false
	}
}

// IsInvalid reports whether the folder itself has a problem, as opposed to a verdict on its last valid spec.
func (t *Tracker) IsInvalid() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status.Problem != "" && !t.status.fromVerdict
}

func (t *Tracker) accept(s *spec.Spec, files map[string][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.version++
	t.LastGood, t.files = s, files
	t.status.Problem, t.status.Since, t.status.Good, t.status.fromVerdict = "", time.Time{}, time.Now(), false
}

// UnchangedNote returns the sentence that explains to the user what stays applied after a refusal.
func (t *Tracker) UnchangedNote() string {
	if t.LastGood == nil {
		return "Nothing was changed."
	}
	return "Nothing was changed; the last good spec stays applied."
}
