package lang

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// The suffixes of the files that Load reads.
const (
	SpecSuffix     = ".np.hcl"
	SpecJSONSuffix = ".np.json"
	VarsSuffix     = ".auto.npvars"
	VarsJSONSuffix = ".auto.npvars.json"
)

// Options are the inputs of Load that come from outside the folder.
type Options struct {
	Vars     map[string]string // -var: name to raw text
	VarFiles []string          // -var-file: paths, the last one wins
	Env      []string          // "NOVAPLAN_VAR_x=..." among others, as from os.Environ
	Version  string            // the binary's version, for required_version; "" is never refused
	Limits   Limits
	Confined bool // refuse paths and links that lead out of the folder, except VarFiles
	// Commit names the folder with the files of a followed commit, which has the spec's folder or is that folder. With
	// Confined, it is the boundary in place of the spec's folder.
	Commit string
	// Overlay replaces the content of spec and variable files that are in the folder, by name. It may also add
	// such files to the folder itself.
	Overlay map[string][]byte
	// Catalog returns the fleet's shared blocks, as made by stack.Catalog. It may be nil, or return nil, if that isn't
	// known. Load calls it at most once, and only for a folder that names its stack and has no hosts, or that refers to
	// a block that it doesn't declare. Load doesn't modify the result.
	Catalog func() (*spec.Spec, error)
	// AllowUnset accepts variables without a value. What depends on them is neither evaluated nor checked, so the
	// spec must not be planned if Folder.Unset names any.
	AllowUnset bool
	// Offline is for editors, which load folders that the user has merely opened. It doesn't run git for a module, and
	// accepts a tenant's folder without a catalog. It warns of both, and doesn't check what depends on them, so the spec
	// must not be planned.
	Offline bool

	extraVarFile string // a misnamed file in the folder to read as an automatic variable file
}

// Folder is a loaded folder.
type Folder struct {
	Dir string
	// Spec is the evaluated content of the folder. It is complete only if Load reported no error.
	Spec *spec.Spec
	// Files holds the sources for snippets, by the names that diagnostics use. They are decoded to UTF-8 with Unix line
	// endings; Saved returns the original bytes.
	Files map[string]*hcl.File

	ev     *evaluator
	saved  map[string][]byte
	unread []UnreadFile
}

type loader struct {
	opts       Options
	dir        string
	ev         *evaluator
	files      map[string]*hcl.File
	saved      map[string][]byte
	specNames  []string        // spec files
	varNames   []string        // automatic variable files
	misnamed   []*misnamedFile // files whose names resemble those of spec or variable files
	trialLoads int             // extra evaluations made with misnamed variable files
	totalBytes int
	blocks     *topLevelBlocks
	sources    map[string]*moduleSource // by folder
	checkouts  map[string]string        // the folders of git revisions, by repository and ref
	bodies     equalBodies
	shared     bool // at least one block shares another's content
}

// Load reads and evaluates the folder dir and reports all mistakes at once. It always returns a Folder, but after an
// error that Folder is only good for showing diagnostics and the graph. Cancelling ctx makes Load return promptly with
// an error.
func Load(ctx context.Context, dir string, opts Options) (*Folder, hcl.Diagnostics) {
	if opts.Catalog != nil {
		opts.Catalog = sync.OnceValues(opts.Catalog) // A folder may be evaluated several times.
	}
	ld := newLoader(ctx, dir, opts)
	ld.bodies = equalBodies{}
	f, diags := ld.loadFolder(dir)
	if !ld.needsOwnPositions(diags) {
		return f, diags
	}
	return newLoader(ctx, dir, opts).loadFolder(dir)
}

func newLoader(ctx context.Context, dir string, opts Options) *loader {
	abs, err := filepath.Abs(dir)
	if err != nil {
		abs = dir
	}
	ld := &loader{
		opts: opts, dir: abs, files: map[string]*hcl.File{}, saved: map[string][]byte{},
		sources: map[string]*moduleSource{}, checkouts: map[string]string{},
	}
	ld.ev = newEvaluator(ctx, abs, opts)
	ld.ev.files, ld.blocks = ld.files, ld.ev.top
	return ld
}

// loadFolder reads and evaluates the folder. Messages refer to it as dir.
func (ld *loader) loadFolder(dir string) (*Folder, hcl.Diagnostics) {
	ctx := ld.ev.ctx
	f := &Folder{Dir: ld.dir, Spec: &spec.Spec{}, Files: ld.files, ev: ld.ev, saved: ld.saved}
	in := &inputs{}
	if ld.listFiles(dir) {
		in = ld.findInputs()
		for _, name := range ld.specNames {
			if ctx.Err() == nil {
				ld.loadFile(name)
			}
		}
		ld.loadModules(ld.ev, moduleFolder{dir: ld.dir, shown: "."}, nil)
		if !ld.ev.stopReported {
			ld.ev.evalFolder(ld.blocks, in, f.Spec)
			ld.findUnreadFiles(f)
			ld.ev.walk((*evaluator).warnBOMs)
			ld.ev.walk((*evaluator).warnInvisibleInUserData)
		}
	}
	if err := ctx.Err(); err != nil {
		ld.ev.add(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Loading was cancelled",
			Detail: fmt.Sprintf("The folder wasn't read to its end: %s.", err),
		})
	}
	diags := ld.ev.diags
	ld.hideGivenValues(diags, in)
	sortDiagnostics(diags)
	return f, diags
}

func newEvaluator(ctx context.Context, dir string, opts Options) *evaluator {
	s := &session{
		ctx: ctx, dir: dir, version: opts.Version, lim: opts.Limits.withDefaults(), confined: opts.Confined,
		commit: opts.Commit, touched: map[string]bool{}, allowUnset: opts.AllowUnset, offline: opts.Offline,
		seen: map[string]bool{}, reads: map[string][]byte{}, derived: map[spec.Address]*spec.Flavor{},
		dataFiles: map[string]*dataFile{}, keyPlaces: map[string][]string{},
		catalog: catalogState{fetch: opts.Catalog, widened: map[hcl.Range]bool{}},
		modules: map[spec.Address]*evaluator{}, moduleMessages: map[string][]string{},
		makeInstance: (*evaluator).instantiate, decodeBackup: (*evaluator).decodeDefaultBackup,
	}
	s.budget, s.root = s.lim.Iterations, s.newScope(dir)
	s.root.base.Functions = s.root.functions()
	return s.root
}

// listFiles sorts the folder's entries into spec files, variable files and misnamed files. It reports whether there is
// a spec to load.
func (ld *loader) listFiles(shown string) bool {
	entries, err := os.ReadDir(ld.dir)
	if err != nil {
		ld.errorf("Folder not readable", "The folder %s can't be read: %s.", shown, unwrapPathError(err))
		return false
	}
	misnamed := ""
	for _, e := range entries {
		name := e.Name()
		if isIgnoredFile(name) {
			continue
		}
		if e.IsDir() {
			ld.refuseFolder(name)
			continue
		}
		switch {
		case strings.HasSuffix(name, SpecSuffix), strings.HasSuffix(name, SpecJSONSuffix):
			ld.specNames = append(ld.specNames, name)
		case strings.HasSuffix(name, VarsSuffix), strings.HasSuffix(name, VarsJSONSuffix):
			ld.varNames = append(ld.varNames, name)
		case name == ld.opts.extraVarFile:
		default:
			n := classifyMisnamed(name)
			if n == nil {
				continue
			}
			ld.misnamed = append(ld.misnamed, n)
			if n.certain || misnamed == "" && strings.Contains(strings.ToLower(name), "hcl") {
				misnamed = fmt.Sprintf(" Is %s one? Then call it %s.", name, n.rename)
			}
		}
	}
	if extra := classifyMisnamed(ld.opts.extraVarFile); extra != nil {
		// Insert the file where its correct name would sort.
		at := 0
		for at < len(ld.varNames) && ld.varNames[at] <= extra.rename {
			at++
		}
		ld.varNames = slices.Insert(ld.varNames, at, extra.name)
	}
	if ld.listOverlay(); len(ld.specNames) == 0 {
		ld.errorf("No spec here", "%s has no *%s or *%s file.%s An empty folder is never taken to mean that "+
			"everything shall be destroyed. Go to the folder of your spec, or begin one with `novaplan init`.",
			describeFolder(shown), SpecSuffix, SpecJSONSuffix, misnamed)
		return false
	}
	return true
}

// listOverlay adds the spec and variable files that only the overlay has.
func (ld *loader) listOverlay() {
	for name := range ld.opts.Overlay {
		for suffix, names := range map[string]*[]string{SpecSuffix: &ld.specNames, VarsSuffix: &ld.varNames} {
			at, exists := slices.BinarySearch(*names, name)
			if !exists && strings.HasSuffix(name, suffix) && filepath.Base(name) == name && !isIgnoredFile(name) {
				*names = slices.Insert(*names, at, name)
			}
		}
	}
}

func describeFolder(shown string) string {
	if shown == "." {
		return "This folder"
	}
	return "The folder " + shown
}

// refuseFolder reports a folder that is named like a spec or variable file. Mounting a missing file into a container
// creates such a folder, and the file's instances would seem to be removed.
func (ld *loader) refuseFolder(name string) {
	for _, suffix := range []string{SpecSuffix, SpecJSONSuffix, VarsSuffix, VarsJSONSuffix} {
		if strings.HasSuffix(name, suffix) {
			ld.ev.partial = true
			ld.errorf("A folder, not a file", "%s has the name of a file and is a folder. "+
				"Was a file that didn't exist mounted there? Remove or rename it.", name)
			return
		}
	}
}

// isIgnoredFile reports whether name is a hidden file, or an editor's autosave or backup file.
func isIgnoredFile(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") ||
		strings.HasPrefix(name, "#") && strings.HasSuffix(name, "#")
}

func unwrapPathError(err error) error {
	if pe, ok := err.(*fs.PathError); ok {
		return pe.Err
	}
	return err
}

func (ld *loader) errorf(summary, format string, args ...any) {
	ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...)})
}

// Reads returns the folder's dependencies other than its spec and variable files: the absolute path of everything that
// a function accessed, and of modules' folders and files.
// The value is the file's content, or nil if the path was only tested or listed, or doesn't exist.
func (f *Folder) Reads() map[string][]byte { return f.ev.reads }

// Saved returns the spec and variable files as they are on disk, by the names in Files.
func (f *Folder) Saved() map[string][]byte { return f.saved }

// readFile returns a file's text, within the limits.
func (ld *loader) readFile(name, path string) ([]byte, bool) {
	return ld.readText(name, path, ld.opts.Confined && filepath.Dir(path) == ld.dir)
}

// readText is readFile for a path that must not lead out of the folder if confined is set.
func (ld *loader) readText(name, path string, confined bool) ([]byte, bool) {
	read := readLimited
	if confined {
		read = func(path string, limit int) ([]byte, error) { return ld.ev.readInside(path, limit) }
	}
	if content, ok := ld.opts.Overlay[name]; ok {
		read = func(string, int) ([]byte, error) { return content, nil }
	}
	src, err := read(path, ld.ev.lim.FileBytes)
	if err != nil {
		ld.ev.partial = true
		ld.errorf("File not readable", "%s: %s.", name, err)
		return nil, false
	}
	ld.saved[name] = src
	ld.totalBytes += len(src)
	if ld.totalBytes > ld.ev.lim.FolderBytes {
		ld.errorf("Limit exceeded", "The files of the folder are limited to %s in all; %s goes beyond.",
			bytesText(ld.ev.lim.FolderBytes), name)
		ld.ev.stopEvaluating()
		return nil, false
	}
	text, _, err := textfile.Decode(src)
	if wrong, ok := errors.AsType[*textfile.Error](err); ok {
		at := hcl.Pos{Line: wrong.Line, Column: 1}
		ld.ev.partial = true
		ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: "Not UTF-8",
			Detail: fmt.Sprintf("%s: %s.", name, wrong), Subject: &hcl.Range{Filename: name, Start: at, End: at}})
	}
	return text, err == nil
}

// parseFile checks a file against the limits with the exact scan, and parses it as a whole.
func (ld *loader) parseFile(name string, src []byte) *hcl.File {
	ld.files[name] = &hcl.File{Bytes: src}
	isJSON := strings.HasSuffix(name, ".json") || name == ld.opts.extraVarFile && isJSON(src)
	var exceeded *limitError
	if isJSON {
		exceeded = scanJSON(src, ld.ev.lim)
	} else {
		exceeded = scanExact(src, ld.ev.lim)
	}
	if exceeded != nil {
		ld.ev.partial = true
		ld.reportLimit(name, src, exceeded)
		return nil
	}
	var f *hcl.File
	var diags hcl.Diagnostics
	if !isJSON {
		f, diags = nativeParser{name: name, lim: ld.ev.lim}.parse(src)
		src, ld.files[name] = f.Bytes, &hcl.File{Bytes: f.Bytes}
	} else if f, diags = json.Parse(src, name); diags.HasErrors() {
		f, diags = locateJSONMistake(name, src, f, diags)
	}
	for _, d := range diags {
		ld.ev.add(d)
	}
	ld.ev.partial = ld.ev.partial || diags.HasErrors()
	if f == nil || f.Body == nil {
		return nil
	}
	if body, ok := f.Body.(*hclsyntax.Body); ok {
		ld.ev.meterLoops(body, f.Bytes)
		ld.ev.checkLiterals(body, f.Bytes)
	} else {
		ld.ev.checkJSONShellArguments(name, src)
	}
	f.Bytes = src
	ld.files[name] = f
	return f
}

func (ld *loader) reportLimit(name string, src []byte, exceeded *limitError) {
	rng := hcl.Range{Filename: name, Start: positionOf(src, exceeded.offset)}
	rng.End = rng.Start
	rng.End.Byte, rng.End.Column = rng.End.Byte+1, rng.End.Column+1
	ld.ev.errorf(rng, "Limit exceeded", "To keep a file from taking the program down, %s.", exceeded)
	ld.ev.stopEvaluating()
}

func positionOf(src []byte, offset int) hcl.Pos {
	pos := hcl.InitialPos
	for _, c := range src[:min(offset, len(src))] {
		pos.Byte++
		pos.Column++
		if c == '\n' {
			pos.Line, pos.Column = pos.Line+1, 1
		}
	}
	return pos
}

// loadFile reads one spec file and collects its blocks.
func (ld *loader) loadFile(name string) {
	src, ok := ld.readFile(name, filepath.Join(ld.dir, name))
	if !ok {
		return
	}
	ld.files[name] = &hcl.File{Bytes: src}
	if strings.HasSuffix(name, SpecSuffix) && ld.loadInChunks(name, src) {
		return
	}
	if f := ld.parseFile(name, src); f != nil {
		ld.ev.checkObjectKeys(f.Body, f.Bytes)
		ld.blocks.collect(ld.ev, f.Body)
	}
}

// sortDiagnostics orders diagnostics by file and offset. Those without a position come first.
func sortDiagnostics(diags hcl.Diagnostics) {
	slices.SortStableFunc(diags, func(a, b *hcl.Diagnostic) int {
		if a.Subject == nil || b.Subject == nil {
			switch {
			case a.Subject == b.Subject:
				return 0
			case a.Subject == nil:
				return -1
			}
			return 1
		}
		if c := strings.Compare(a.Subject.Filename, b.Subject.Filename); c != 0 {
			return c
		}
		return a.Subject.Start.Byte - b.Subject.Start.Byte
	})
}
