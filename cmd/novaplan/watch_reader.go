package main

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// folderReader reads a watched folder: it says what is wrong with it, and returns what it says when nothing is. One
// goroutine uses it; standing is for all.
type folderReader struct {
	watcher  *watch.Watcher
	evaluate func(context.Context) (*evaluation, *spec.Spec, error)
	say      func(format string, args ...any) // messages
	report   func(*evaluation)                // its diagnostics

	good     goodSpec
	last     *watch.Folder        // that settled; nil: none did
	doubtful map[doubt]bool       // since the last good spec
	beside   []lang.Beside        // files that were meant and aren't read
	held     bool                 // last waits for its next save because of them
	warnings string               // that were shown
	reads    map[string]watch.Sum // what the spec was made of besides its own files, by absolute path
}

// doubt is a file that looked half-saved, as it was then.
type doubt struct {
	name    string
	content watch.Sum
}

// goodSpec is the last spec that was without mistakes, and what is wrong with the folder since. It stays in force
// whatever becomes of the folder.
type goodSpec struct {
	files map[string][]byte
	spec  *spec.Spec // as it was evaluated; nil: there was none yet

	mu    sync.Mutex
	state folderState
	told  int // how often anything was decided about the folder
}

// folderState is how a watched folder stands.
type folderState struct {
	Problem string    // that keeps what it says from coming into force; "": there is none
	Since   time.Time // when that began
	Good    time.Time // when it was without mistakes last; zero: never
	Refused int       // how often it was refused
	judged  bool      // Problem is what a judge told of a spec without mistakes
}

// wire is what status shows of the folder at path.
func (f folderState) wire(path string) *wire.Folder {
	lines := strings.Split(f.Problem, "\n")
	return &wire.Folder{
		Path: path, Problem: lines[0], Detail: lines[1:], Since: f.Since, Good: f.Good, Refused: f.Refused,
	}
}

// standing returns how the folder stands. It may be called from anywhere.
func (g *goodSpec) standing() folderState {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.state
}

func (g *goodSpec) refuse(problem string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.state.Problem == "" {
		g.state.Since = time.Now()
	}
	if g.state.Problem != problem || g.state.judged { // the same again is only another try
		g.state.Refused++
	}
	g.state.Problem, g.state.judged = problem, false
	g.told++
}

// judged returns what a judge of the spec that is good now tells how it judges. It may be called from anywhere, any
// number of times; what comes after something else was decided about the folder is too late.
func (g *goodSpec) judged() func(problem string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	about := g.told
	return func(problem string) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.told != about || problem == g.state.Problem {
			return
		}
		g.state.Problem, g.state.Since, g.state.judged = problem, time.Time{}, problem != ""
		if problem != "" {
			g.state.Since = time.Now()
			g.state.Refused++
		}
	}
}

// forget drops what a judge told: another one judges from now on.
func (g *goodSpec) forget() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.state.judged {
		g.state.Problem, g.state.Since, g.state.judged = "", time.Time{}, false
	}
}

// mistaken: the folder itself is wrong now, whatever a judge told of the spec that was good.
func (g *goodSpec) mistaken() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.state.Problem != "" && !g.state.judged
}

func (g *goodSpec) accept(s *spec.Spec, files map[string][]byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.told++
	g.spec, g.files = s, files
	g.state.Problem, g.state.Since, g.state.Good, g.state.judged = "", time.Time{}, time.Now(), false
}

// kept says what a folder that was refused leaves in force.
func (g *goodSpec) kept() string {
	if g.spec == nil {
		return "Nothing was changed."
	}
	return "Nothing was changed; the last good spec stays in force."
}

// settled takes in a folder that settled on something else, and returns what it says; nil when that is wrong, or
// when it has to be seen once more.
func (r *folderReader) settled(ctx context.Context, folder watch.Folder) (*spec.Spec, error) {
	r.last = &folder
	if r.halfSaved(ctx, &folder) {
		return nil, nil
	}
	return r.read(ctx)
}

// halfSaved: a file holds only the beginning of what it held, as one that is being saved does. It may parse, and then
// it says that everything behind the cut is unwanted. The next save in the folder decides, also one of the same text.
// What git leaves behind is whole.
func (r *folderReader) halfSaved(ctx context.Context, folder *watch.Folder) bool {
	r.held = false
	if folder.Git {
		return false
	}
	if r.doubtful == nil {
		r.doubtful = map[doubt]bool{}
	}
	var names []string
	for _, name := range watch.Truncated(r.good.files, folder.Files) {
		d := doubt{name, watch.SumOf(folder.Files[name])}
		if !r.doubtful[d] && !watch.Committed(ctx, folder.Dir, name, folder.Files[name]) {
			names = append(names, name)
		}
		r.doubtful[d] = true // also one that has proved whole: it stays so
	}
	if len(names) == 0 {
		return false
	}
	r.held = true
	// A commit touches no file of the folder, so no save tells of it.
	uncommitted := func(name string) bool { return !watch.Committed(ctx, folder.Dir, name, folder.Files[name]) }
	r.watcher.AgainOr(func() bool { return !slices.ContainsFunc(names, uncommitted) })
	r.good.refuse(explained(strings.Join(names, ", ")+" looks half-saved",
		"It holds only the beginning of what it held before. If it is meant so, save it once more."))
	r.say("%s holds only the beginning of what it held before: it looks half-saved. %s\nIf it is meant so, "+
		"save it once more.",
		strings.Join(names, ", "), r.good.kept())
	return true
}

// retriable: something else than the folder's content was wrong, so that it is worth another try.
func (r *folderReader) retriable() bool {
	return r.last != nil && r.good.standing().Problem != "" && !r.held
}

// read evaluates the folder as it settled.
func (r *folderReader) read(ctx context.Context) (*spec.Spec, error) {
	doc, s, err := r.evaluate(ctx)
	if err != nil {
		return nil, err
	}
	if !r.same(doc) {
		return nil, nil // it was saved meanwhile: it settles again
	}
	r.watcher.Include(doc.Reads)
	r.reads, r.beside = doc.Reads, doc.Beside
	if doc.Text != "" && (s == nil || doc.Text != r.warnings) {
		r.report(doc)
	}
	if s == nil {
		r.good.refuse(problemOfEvaluation(doc))
		r.say("The spec has mistakes. %s", r.good.kept())
		return nil, nil
	}
	r.warnings = doc.Text
	return s, nil
}

// accept makes a spec that was read the good one.
func (r *folderReader) accept(s *spec.Spec) {
	r.good.accept(s, r.last.Files)
	r.doubtful = nil
}

// same reports whether what was evaluated is what the folder settled on.
func (r *folderReader) same(doc *evaluation) bool {
	for name, sum := range doc.Files {
		if content, ok := r.last.Files[name]; ok && watch.SumOf(content) != sum {
			return false
		}
	}
	return true
}

// readPaths returns the absolute paths of the files that the spec reads besides its own.
func (r *folderReader) readPaths() []string { return slices.Collect(maps.Keys(r.reads)) }
