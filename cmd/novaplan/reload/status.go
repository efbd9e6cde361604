package reload

import (
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// Tracker is the last spec that was without mistakes, and what is wrong with the folder since. It stays in force
// whatever becomes of the folder.
type Tracker struct {
	files    map[string][]byte
	LastGood *spec.Spec // as it was evaluated; nil: there was none yet

	mu      sync.Mutex
	status  Status
	version int // how often anything was decided about the folder
}

// Status is how a watched folder stands.
type Status struct {
	Problem     string    // that keeps what it says from coming into force; "": there is none
	Since       time.Time // when that began
	Good        time.Time // when it was without mistakes last; zero: never
	Refused     int       // how often it was refused
	fromVerdict bool      // Problem is what a judge told of a spec without mistakes
}

// ToWire is what status shows of the folder at path.
func (f Status) ToWire(path string) *wire.Folder {
	lines := strings.Split(f.Problem, "\n")
	return &wire.Folder{
		Path: path, Problem: lines[0], Detail: lines[1:], Since: f.Since, Good: f.Good, Refused: f.Refused,
	}
}

// Status returns how the folder stands. It may be called from anywhere.
func (g *Tracker) Status() Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.status
}

func (g *Tracker) Refuse(problem string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.status.Problem == "" {
		g.status.Since = time.Now()
	}
	if g.status.Problem != problem || g.status.fromVerdict { // the same again is only another try
		g.status.Refused++
	}
	g.status.Problem, g.status.fromVerdict = problem, false
	g.version++
}

// VerdictFunc returns what a judge of the spec that is good now tells how it judges. It may be called from anywhere,
// any number of times; what comes after something else was decided about the folder is too late.
func (g *Tracker) VerdictFunc() func(problem string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	about := g.version
	return func(problem string) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.version != about || problem == g.status.Problem {
			return
		}
		g.status.Problem, g.status.Since, g.status.fromVerdict = problem, time.Time{}, problem != ""
		if problem != "" {
			g.status.Since = time.Now()
			g.status.Refused++
		}
	}
}

// ClearVerdict drops what a judge told: another one judges from now on.
func (g *Tracker) ClearVerdict() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.status.fromVerdict {
		g.status.Problem, g.status.Since, g.status.fromVerdict = "", time.Time{}, false
	}
}

// IsInvalid: the folder itself is wrong now, whatever a judge told of the spec that was good.
func (g *Tracker) IsInvalid() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.status.Problem != "" && !g.status.fromVerdict
}

func (g *Tracker) accept(s *spec.Spec, files map[string][]byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.version++
	g.LastGood, g.files = s, files
	g.status.Problem, g.status.Since, g.status.Good, g.status.fromVerdict = "", time.Time{}, time.Now(), false
}

// UnchangedNote says what a folder that was refused leaves in force.
func (g *Tracker) UnchangedNote() string {
	if g.LastGood == nil {
		return "Nothing was changed."
	}
	return "Nothing was changed; the last good spec stays in force."
}
