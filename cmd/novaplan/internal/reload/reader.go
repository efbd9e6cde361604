package reload

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// Reader evaluates a watched folder, reports its mistakes, and returns its spec when it is valid. The caller sets the
// first four fields. A Reader is used by one goroutine, except as documented for Tracker.
type Reader struct {
	Watcher  *watch.Watcher
	Evaluate func(context.Context) (*specdir.Result, *spec.Spec, error)
	Logf     func(format string, args ...any) // prints a message
	Report   func(*specdir.Result)            // prints the diagnostics of an evaluation

	// Follower, if not nil, supplies the folder's content in place of Watcher, which then need not run.
	Follower          *Follower
	fetched, accepted specdir.Checkout // the Follower's last commit, and that of the last good spec
	touched           []string         // what the last commit's spec has used of it

	Tracker   Tracker
	Last      *watch.Folder        // the folder's latest stable content, if any
	truncated map[fileVersion]bool // versions seen truncated since the last good spec
	Misnamed  []lang.UnreadFile    // files that were meant for the spec but are not read
	Inputs    specdir.Inputs       // of the last good spec
	inputs    specdir.Inputs       // as last read
	held      bool                 // Last looks half-saved and waits for another save
	mistaken  *watch.Folder        // the content whose mistakes were shown last
	warnings  string               // the warnings that were shown last
	reads     map[string]watch.Sum // other files that the spec reads, by absolute path

	// The spec files of modules, by their paths from the folder: as last read, and as in the last good spec.
	modules, goodModules map[string][]byte
}

// fileVersion identifies a file with a particular content.
type fileVersion struct {
	name    string
	content watch.Sum
}

// Update takes new stable content of the folder and returns its spec. The spec is nil if the folder has mistakes, looks
// half-saved or has changed again.
func (r *Reader) Update(ctx context.Context, folder watch.Folder) (*spec.Spec, error) {
	r.Last = &folder
	if r.holdIfTruncated(ctx, r.Tracker.files, folder) {
		return nil, nil
	}
	return r.Read(ctx)
}

// holdIfTruncated reports whether a file holds only a prefix of its previous content, as during a save. Such a file may
// parse, and would remove everything after the cut. The next save confirms it, even with the same text. Content from
// git is trusted.
func (r *Reader) holdIfTruncated(ctx context.Context, good map[string][]byte, folder watch.Folder) bool {
	r.held = false
	if folder.Git {
		return false
	}
	if r.truncated == nil {
		r.truncated = map[fileVersion]bool{}
	}
	var names []string
	for _, name := range watch.Truncated(good, folder.Files) {
		d := fileVersion{name, watch.SumOf(folder.Files[name])}
		if !r.truncated[d] && !watch.Committed(ctx, folder.Dir, name, folder.Files[name]) {
			names = append(names, name)
		}
		r.truncated[d] = true // A version that has proved complete stays so.
	}
	if len(names) == 0 {
		return false
	}
	r.held = true
	// A commit changes no file in the folder, so it has to be polled for.
	uncommitted := func(name string) bool { return !watch.Committed(ctx, folder.Dir, name, folder.Files[name]) }
	r.Watcher.AgainOr(func() bool { return !slices.ContainsFunc(names, uncommitted) })
	r.Tracker.Refuse(withDetails(strings.Join(names, ", ")+" looks half-saved",
		"It holds only the beginning of what it held before. If it is meant so, save it once more."))
	r.Logf("%s holds only the beginning of what it held before: it looks half-saved. %s\nIf it is meant so, "+
		"save it once more.",
		strings.Join(names, ", "), r.Tracker.UnchangedNote())
	return true
}

// CanRetry reports whether the folder has a problem and is not waiting for a half-saved file, so that reading it again
// may help.
func (r *Reader) CanRetry() bool {
	return r.Last != nil && r.Tracker.Status().Problem != "" && !r.held
}

// HasMistakes reports whether the latest content was evaluated and has mistakes. Those can end without a save, as when
// the fleet shares a block that a tenant refers to, so the caller reads it again from time to time.
func (r *Reader) HasMistakes() bool { return r.Last != nil && r.mistaken == r.Last }

// Read evaluates the content that was last passed to Update. The spec is nil if it has mistakes or has changed since.
func (r *Reader) Read(ctx context.Context) (*spec.Spec, error) {
	evaluate := r.Evaluate
	if r.Follower != nil {
		evaluate = r.evaluateCommit
	}
	result, s, err := evaluate(ctx)
	if err != nil {
		return nil, err
	}
	if !r.isCurrent(result) {
		return nil, nil // The folder was saved meanwhile, and another Update follows.
	}
	r.Watcher.Include(result.Reads)
	r.reads, r.Misnamed, r.inputs = result.Reads, result.Misnamed, result.Inputs
	r.inputs.Foreign = r.Follower != nil
	if s == nil && r.HasMistakes() && describeResult(result) == r.Tracker.Status().Problem {
		return nil, nil
	}
	r.mistaken = nil
	if result.Text != "" && (s == nil || result.Text != r.warnings) {
		r.Report(result)
	}
	if s == nil {
		r.mistaken = r.Last
		r.Tracker.Refuse(describeResult(result))
		r.Logf("The spec has mistakes. %s", r.Tracker.UnchangedNote())
		return nil, nil
	}
	modules := *r.Last
	modules.Files = readModuleFiles(modules.Dir, result.Reads)
	r.modules = modules.Files
	if r.modules == nil || r.holdIfTruncated(ctx, r.goodModules, modules) {
		return nil, nil
	}
	r.warnings = result.Text
	return s, nil
}

// readModuleFiles returns the spec files in subfolders that an evaluation has read. It returns nil if one has changed
// since, which causes another Update.
func readModuleFiles(dir string, reads map[string]watch.Sum) map[string][]byte {
	files := map[string][]byte{}
	for path, sum := range reads {
		name, err := filepath.Rel(dir, path)
		if err != nil || !filepath.IsLocal(name) || filepath.Dir(name) == "." || !specdir.IsSpecFile(name) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue // A function has only asked about it.
		}
		if content, err := os.ReadFile(path); err == nil && watch.SumOf(content) == sum {
			files[filepath.ToSlash(name)] = content
		} else if watch.SumAt(path) != sum {
			return nil
		}
	}
	return files
}

// Accept makes s the last good spec.
func (r *Reader) Accept(s *spec.Spec) {
	r.Tracker.accept(s, r.Last.Files)
	r.truncated, r.goodModules, r.accepted, r.Inputs = nil, r.modules, r.fetched, r.inputs
}

// isCurrent reports whether the evaluated files match Last.
func (r *Reader) isCurrent(result *specdir.Result) bool {
	for name, sum := range result.Files {
		if content, ok := r.Last.Files[name]; ok && watch.SumOf(content) != sum {
			return false
		}
	}
	return true
}

// SpecFiles returns the names of the files in Last and of the spec files of its modules, in order.
func (r *Reader) SpecFiles() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(r.Last.Files)), maps.Keys(r.goodModules))
	slices.Sort(names)
	return names
}

// ReadPaths returns the absolute paths of the files that the spec reads besides its own.
func (r *Reader) ReadPaths() []string { return slices.Collect(maps.Keys(r.reads)) }
