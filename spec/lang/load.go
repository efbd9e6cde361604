package lang

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// The endings of files that Load reads.
const (
	SpecSuffix     = ".np.hcl"
	SpecJSONSuffix = ".np.json"
	VarsSuffix     = ".auto.npvars"
	VarsJSONSuffix = ".auto.npvars.json"
)

// Options say what surrounds a folder.
type Options struct {
	Vars     map[string]string // -var: name to raw text
	VarFiles []string          // -var-file: paths, the last one wins
	Env      []string          // "NOVAPLAN_VAR_x=..." among others, as from os.Environ
	Version  string            // of the binary, for required_version; "" is never refused
	Limits   Limits
	Confined bool // nothing outside of the folder is read, but VarFiles; links that lead out of it are refused

	also string // a file of the folder that counts as one of its variable files, whatever its name
}

// Folder is a loaded folder.
type Folder struct {
	Dir string
	// Spec is what the folder says. It is complete only when Load reported no error.
	Spec *spec.Spec
	// Files holds the sources, by the names that diagnostics use, for showing snippets. They are text in UTF-8 with
	// plain line ends, however they are saved; see Saved.
	Files map[string]*hcl.File

	ev     *evaluator
	saved  map[string][]byte
	beside []Beside
}

type loader struct {
	opts     Options
	dir      string
	ev       *evaluator
	files    map[string]*hcl.File
	saved    map[string][]byte
	mended   map[string]*mender // files with mistakes
	names    []string           // spec files
	varNames []string           // automatic variable files
	besides  []*nearby          // what looks like one of them
	tried    int                // how many of these the spec was evaluated with
	bytes    int
	blocks   collected
	bodies   equalBodies
	shared   bool // some block has the content of another one
}

// Load reads and evaluates the folder dir. It reports all mistakes at once; with an error among
// them the returned Folder serves for showing diagnostics and the graph only. It never fails
// otherwise. Cancelling ctx ends it soon, with an error.
func Load(ctx context.Context, dir string, opts Options) (*Folder, hcl.Diagnostics) {
	ld := newLoader(ctx, dir, opts)
	ld.bodies = equalBodies{}
	f, diags := ld.folder(dir)
	if !ld.needsOwnPositions(diags) {
		return f, diags
	}
	return newLoader(ctx, dir, opts).folder(dir)
}

func newLoader(ctx context.Context, dir string, opts Options) *loader {
	abs, err := filepath.Abs(dir)
	if err != nil {
		abs = dir
	}
	ld := &loader{
		opts: opts, dir: abs, files: map[string]*hcl.File{}, saved: map[string][]byte{}, mended: map[string]*mender{},
	}
	ld.ev = newEvaluator(ctx, abs, opts)
	ld.ev.files = ld.files
	return ld
}

// folder reads and evaluates the folder, which messages call dir.
func (ld *loader) folder(dir string) (*Folder, hcl.Diagnostics) {
	ctx := ld.ev.ctx
	f := &Folder{Dir: ld.dir, Spec: &spec.Spec{}, Files: ld.files, ev: ld.ev, saved: ld.saved}
	if ld.find(dir) {
		in := ld.findInputs()
		for _, name := range ld.names {
			if ctx.Err() == nil {
				ld.load(name)
			}
		}
		ld.ev.run(&ld.blocks, in, ld.opts.Version, f.Spec)
		ld.lookBeside(f)
		ld.ev.warnMarks()
		ld.ev.warnUnseen()
	}
	if err := ctx.Err(); err != nil {
		ld.ev.add(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Loading was cancelled",
			Detail: fmt.Sprintf("The folder wasn't read to its end: %s.", err),
		})
	}
	diags := ld.relocated(ld.ev.diags)
	sortDiagnostics(diags)
	return f, diags
}

func newEvaluator(ctx context.Context, dir string, opts Options) *evaluator {
	ev := &evaluator{
		ctx: ctx, dir: dir, lim: opts.Limits.withDefaults(), seen: map[string]bool{}, reads: map[string][]byte{},
		variables: map[string]*variable{}, locals: map[string]*local{}, kinds: map[string]*kindBlocks{},
	}
	ev.budget = ev.lim.Iterations
	for _, k := range allKinds() {
		ev.kinds[k.name()] = &kindBlocks{kind: k, byLabel: map[string]*block{}}
	}
	ev.base = &hcl.EvalContext{Variables: map[string]cty.Value{}, Functions: ev.functions(opts.Confined)}
	return ev
}

// find lists the folder.
func (ld *loader) find(shown string) bool {
	entries, err := os.ReadDir(ld.dir)
	if err != nil {
		ld.problem("Folder not readable", "The folder %s can't be read: %s.", shown, pathError(err))
		return false
	}
	misnamed := ""
	for _, e := range entries {
		name := e.Name()
		if ignoredFile(name) {
			continue
		}
		if e.IsDir() {
			ld.refuseFolder(name)
			continue
		}
		switch {
		case strings.HasSuffix(name, SpecSuffix), strings.HasSuffix(name, SpecJSONSuffix):
			ld.names = append(ld.names, name)
		case strings.HasSuffix(name, VarsSuffix), strings.HasSuffix(name, VarsJSONSuffix):
			ld.varNames = append(ld.varNames, name)
		case name == ld.opts.also:
		default:
			n := nearTo(name)
			if n == nil {
				continue
			}
			ld.besides = append(ld.besides, n)
			if n.sure || misnamed == "" && strings.Contains(strings.ToLower(name), "hcl") {
				misnamed = fmt.Sprintf(" Is %s one? Then call it %s.", name, n.rename)
			}
		}
	}
	if also := nearTo(ld.opts.also); also != nil { // it comes where it would by its right name
		at := 0
		for at < len(ld.varNames) && ld.varNames[at] <= also.rename {
			at++
		}
		ld.varNames = slices.Insert(ld.varNames, at, also.name)
	}
	if len(ld.names) == 0 {
		ld.problem("No spec here", "%s has no *%s or *%s file.%s An empty folder is never taken to mean that "+
			"everything shall be destroyed: that is what novaplan destroy is for.",
			folderNamed(shown), SpecSuffix, SpecJSONSuffix, misnamed)
		return false
	}
	return true
}

func folderNamed(shown string) string {
	if shown == "." {
		return "This folder"
	}
	return "The folder " + shown
}

// refuseFolder finds folders with the name of a file: a missing file that was mounted into a container becomes
// one, and the machines it described would be missed.
func (ld *loader) refuseFolder(name string) {
	for _, suffix := range []string{SpecSuffix, SpecJSONSuffix, VarsSuffix, VarsJSONSuffix} {
		if strings.HasSuffix(name, suffix) {
			ld.ev.partial = true
			ld.problem("A folder, not a file", "%s has the name of a file and is a folder. "+
				"Was a file that didn't exist mounted there? Remove or rename it.", name)
			return
		}
	}
}

// ignoredFile tells the files that editors leave: hidden, autosaved, backups.
func ignoredFile(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") ||
		strings.HasPrefix(name, "#") && strings.HasSuffix(name, "#")
}

func pathError(err error) error {
	if pe, ok := err.(*fs.PathError); ok {
		return pe.Err
	}
	return err
}

func (ld *loader) problem(summary, format string, args ...any) {
	ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...)})
}

// Reads returns what the folder depends on besides its spec and variable files: each path that a function looked
// at, absolute, with the content where one was read; nil for what was only looked for, listed, or isn't there.
func (f *Folder) Reads() map[string][]byte { return f.ev.reads }

// Saved returns the spec and variable files as they are on disk, by the names in Files.
func (f *Folder) Saved() map[string][]byte { return f.saved }

// read returns a file's text, within the limits.
func (ld *loader) read(name, path string) ([]byte, bool) {
	read := readLimited
	if ld.opts.Confined && filepath.Dir(path) == ld.dir {
		read = func(path string, limit int) ([]byte, error) { return readConfined(ld.dir, path, limit) }
	}
	src, err := read(path, ld.ev.lim.FileBytes)
	if err != nil {
		ld.ev.partial = true
		ld.problem("File not readable", "%s: %s.", name, err)
		return nil, false
	}
	ld.saved[name] = src
	if ld.bytes += len(src); ld.bytes > ld.ev.lim.FolderBytes {
		ld.problem("Limit exceeded", "The files of the folder are limited to %s in all; %s goes beyond.",
			bytesText(ld.ev.lim.FolderBytes), name)
		return nil, false
	}
	text, _, err := textfile.Decode(src)
	if err != nil {
		ld.ev.partial = true
		ld.ev.add(ld.undecoded(name, src, err))
		return nil, false
	}
	return text, true
}

// undecoded is what there is to say of a file in an encoding that isn't known. It is shown as what it probably is.
func (ld *loader) undecoded(name string, src []byte, err error) *hcl.Diagnostic {
	d := &hcl.Diagnostic{Severity: hcl.DiagError, Summary: "Not UTF-8", Detail: fmt.Sprintf("%s: %s.", name, err)}
	var wrong *textfile.Error
	shown, likely := textfile.Windows1252(src)
	if !errors.As(err, &wrong) || !likely || bytes.IndexByte(src, 0) >= 0 {
		return d
	}
	ld.files[name] = &hcl.File{Bytes: []byte(shown)}
	before, _ := textfile.Windows1252(src[:wrong.Offset])
	_, size := utf8.DecodeRuneInString(shown[len(before):])
	d.Detail = strings.ToUpper(wrong.What[:1]) + wrong.What[1:] + "."
	d.Subject = &hcl.Range{Filename: name, Start: hcl.Pos{Line: wrong.Line, Column: 1, Byte: len(before)},
		End: hcl.Pos{Line: wrong.Line, Column: 2, Byte: len(before) + size}}
	return d
}

// parse parses a file in one piece, after the exact scan.
func (ld *loader) parse(name string, src []byte) *hcl.File {
	ld.files[name] = &hcl.File{Bytes: src}
	if bytes.IndexByte(src, 0) >= 0 {
		ld.ev.partial = true
		ld.problem("Not a text file",
			"%s holds zero bytes. A spec is text; is this something else, or was it cut off by a full disk?", name)
		return nil
	}
	isJSON := strings.HasSuffix(name, ".json") || name == ld.opts.also && isJSON(src)
	var hit *limitHit
	if isJSON {
		hit = scanJSON(src, ld.ev.lim)
	} else {
		hit = scanExact(src, ld.ev.lim)
	}
	if hit != nil {
		ld.ev.partial = true
		ld.limit(name, src, hit)
		return nil
	}
	var f *hcl.File
	var diags hcl.Diagnostics
	if isJSON {
		f, diags = json.Parse(src, name)
	} else {
		f, diags = hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	}
	whole := !diags.HasErrors()
	if !isJSON && !whole {
		m := mend(name, src, f, diags, ld.ev.lim)
		whole = m.whole
		src, f, diags = m.source(), m.file, m.diags
		ld.files[name], ld.mended[name] = &hcl.File{Bytes: src}, m
	}
	for _, d := range diags {
		ld.ev.add(d)
	}
	ld.ev.partial = ld.ev.partial || !whole
	if f == nil || f.Body == nil {
		return nil
	}
	if body, ok := f.Body.(*hclsyntax.Body); ok {
		ld.ev.meter(body, f.Bytes)
		ld.ev.checkLiterals(body, f.Bytes)
	} else {
		ld.ev.checkJSON(name, src)
	}
	f.Bytes = src
	ld.files[name] = f
	return f
}

// relocated returns what was found out about files that were read as they were meant, where it is in them as written.
func (ld *loader) relocated(diags hcl.Diagnostics) hcl.Diagnostics {
	for _, name := range sortedKeys(ld.mended) {
		diags = ld.mended[name].relocate(diags)
	}
	return diags
}

func (ld *loader) limit(name string, src []byte, hit *limitHit) {
	rng := hcl.Range{Filename: name, Start: positionOf(src, hit.offset)}
	rng.End = rng.Start
	rng.End.Byte, rng.End.Column = rng.End.Byte+1, rng.End.Column+1
	ld.ev.errorf(rng, "Limit exceeded", "To keep a file from taking the program down, %s.", hit)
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

// load reads one spec file and collects its blocks.
func (ld *loader) load(name string) {
	src, ok := ld.read(name, filepath.Join(ld.dir, name))
	if !ok {
		return
	}
	ld.files[name] = &hcl.File{Bytes: src}
	if strings.HasSuffix(name, SpecSuffix) && ld.loadInPieces(name, src) {
		return
	}
	if f := ld.parse(name, src); f != nil {
		ld.blocks.collect(ld.ev, f.Body)
	}
}

// sortDiagnostics orders by position: first what has none, then by file and place.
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
