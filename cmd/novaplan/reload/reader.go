package reload

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// Reader reads a watched folder: it says what is wrong with it, and returns what it says when nothing is. One
// goroutine uses it; standing is for all.
type Reader struct {
	Watcher  *watch.Watcher
	Evaluate func(context.Context) (*specdir.Result, *spec.Spec, error)
	Logf     func(format string, args ...any) // messages
	Report   func(*specdir.Result)            // its diagnostics

	Tracker   Tracker
	Last      *watch.Folder        // that settled; nil: none did
	truncated map[fileVersion]bool // since the last good spec
	Misnamed  []lang.Beside        // files that were meant and aren't read
	held      bool                 // last waits for its next save because of them
	warnings  string               // that were shown
	reads     map[string]watch.Sum // what the spec was made of besides its own files, by absolute path
}

// fileVersion is a file that looked half-saved, as it was then.
type fileVersion struct {
	name    string
	content watch.Sum
}

// Update takes in a folder that settled on something else, and returns what it says; nil when that is wrong, or
// when it has to be seen once more.
func (r *Reader) Update(ctx context.Context, folder watch.Folder) (*spec.Spec, error) {
	r.Last = &folder
	if r.holdIfTruncated(ctx, &folder) {
		return nil, nil
	}
	return r.Read(ctx)
}

// holdIfTruncated: a file holds only the beginning of what it held, as one that is being saved does. It may parse, and
// then it says that everything behind the cut is unwanted. The next save in the folder decides, also one of the same
// text. What git leaves behind is whole.
func (r *Reader) holdIfTruncated(ctx context.Context, folder *watch.Folder) bool {
	r.held = false
	if folder.Git {
		return false
	}
	if r.truncated == nil {
		r.truncated = map[fileVersion]bool{}
	}
	var names []string
	for _, name := range watch.Truncated(r.Tracker.files, folder.Files) {
		d := fileVersion{name, watch.SumOf(folder.Files[name])}
		if !r.truncated[d] && !watch.Committed(ctx, folder.Dir, name, folder.Files[name]) {
			names = append(names, name)
		}
		r.truncated[d] = true // also one that has proved whole: it stays so
	}
	if len(names) == 0 {
		return false
	}
	r.held = true
	// A commit touches no file of the folder, so no save tells of it.
	uncommitted := func(name string) bool { return !watch.Committed(ctx, folder.Dir, name, folder.Files[name]) }
	r.Watcher.AgainOr(func() bool { return !slices.ContainsFunc(names, uncommitted) })
	r.Tracker.Refuse(withDetails(strings.Join(names, ", ")+" looks half-saved",
		"It holds only the beginning of what it held before. If it is meant so, save it once more."))
	r.Logf("%s holds only the beginning of what it held before: it looks half-saved. %s\nIf it is meant so, "+
		"save it once more.",
		strings.Join(names, ", "), r.Tracker.UnchangedNote())
	return true
}

// CanRetry: something else than the folder's content was wrong, so that it is worth another try.
func (r *Reader) CanRetry() bool {
	return r.Last != nil && r.Tracker.Status().Problem != "" && !r.held
}

// Read evaluates the folder as it settled.
func (r *Reader) Read(ctx context.Context) (*spec.Spec, error) {
	doc, s, err := r.Evaluate(ctx)
	if err != nil {
		return nil, err
	}
	if !r.isCurrent(doc) {
		return nil, nil // it was saved meanwhile: it settles again
	}
	r.Watcher.Include(doc.Reads)
	r.reads, r.Misnamed = doc.Reads, doc.Misnamed
	if doc.Text != "" && (s == nil || doc.Text != r.warnings) {
		r.Report(doc)
	}
	if s == nil {
		r.Tracker.Refuse(describeResult(doc))
		r.Logf("The spec has mistakes. %s", r.Tracker.UnchangedNote())
		return nil, nil
	}
	r.warnings = doc.Text
	return s, nil
}

// Accept makes a spec that was read the good one.
func (r *Reader) Accept(s *spec.Spec) {
	r.Tracker.accept(s, r.Last.Files)
	r.truncated = nil
}

// isCurrent reports whether what was evaluated is what the folder settled on.
func (r *Reader) isCurrent(doc *specdir.Result) bool {
	for name, sum := range doc.Files {
		if content, ok := r.Last.Files[name]; ok && watch.SumOf(content) != sum {
			return false
		}
	}
	return true
}

// ReadPaths returns the absolute paths of the files that the spec reads besides its own.
func (r *Reader) ReadPaths() []string { return slices.Collect(maps.Keys(r.reads)) }
