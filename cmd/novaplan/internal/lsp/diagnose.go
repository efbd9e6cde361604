package lsp

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"go.lsp.dev/protocol"
	"go.lsp.dev/uri"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/spec/lang"
)

// typingPause is how long the checker waits for the next key.
const typingPause = 200 * time.Millisecond

// checker publishes the diagnostics of the folders that have an open file. An edit makes it check all of them again,
// because one may be another's module.
type checker struct {
	c      *cli.Context
	loader specdir.Loader
	client protocol.Client
	drafts chan draft // holds the newest only

	// These belong to the goroutine that checks.
	found     map[subject]findings
	published findings
}

// draft is the open files at one moment.
type draft struct {
	open   map[string]*source
	edited string // the path of the file that is checked first
}

// subject is what one evaluation checks: a folder, or a file of variables that the folder doesn't read by itself.
type subject struct{ dir, varFile string }

// findings are diagnostics by the path of their file.
type findings map[string][]protocol.Diagnostic

func newChecker(c *cli.Context, loader specdir.Loader, client protocol.Client) *checker {
	return &checker{c: c, loader: loader, client: client, drafts: make(chan draft, 1), found: map[subject]findings{}}
}

// schedule asks for a check, and abandons the one under way. Only one goroutine may call it.
func (k *checker) schedule(open map[string]*source, edited string) {
	select {
	case <-k.drafts:
	default:
	}
	k.drafts <- draft{maps.Clone(open), edited}
}

// start checks drafts in the background until stop is called.
func (k *checker) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var loop, check sync.WaitGroup
	loop.Go(func() {
		for abandon := func() {}; ; {
			var d draft
			select {
			case d = <-k.drafts:
			case <-ctx.Done():
			}
			abandon()
			if check.Wait(); ctx.Err() != nil {
				return
			}
			ctx, cancel := context.WithCancel(ctx)
			abandon = cancel
			check.Go(func() { k.check(ctx, d) })
		}
	})
	return func() {
		cancel()
		loop.Wait()
	}
}

func (k *checker) check(ctx context.Context, d draft) {
	if loop.Sleep(ctx, typingPause) != nil {
		return
	}
	var subjects []subject
	shownIn := map[subject]string{} // the file that gets the diagnostics without a position
	for _, path := range append([]string{d.edited}, slices.Sorted(maps.Keys(d.open))...) {
		if s := subjectOf(path, d.open); d.open[path] != nil && s.dir != "" && shownIn[s] == "" {
			subjects, shownIn[s] = append(subjects, s), path
		}
	}
	maps.DeleteFunc(k.found, func(s subject, _ findings) bool { return shownIn[s] == "" })
	if len(subjects) == 0 {
		k.publish(ctx)
	}
	for _, s := range subjects {
		found := k.evaluate(ctx, s, d.open, shownIn[s])
		if ctx.Err() != nil {
			return
		}
		k.found[s] = found
		k.publish(ctx)
	}
}

func subjectOf(path string, open map[string]*source) subject {
	s := subject{dir: folderOf(path, open)}
	automatic := strings.HasSuffix(strings.TrimSuffix(path, ".json"), lang.VarsSuffix) && filepath.Dir(path) == s.dir
	if isVariables(path) && !automatic {
		s.varFile = path
	}
	return s
}

func (k *checker) evaluate(ctx context.Context, s subject, open map[string]*source, shownIn string) findings {
	loader := k.loader
	loader.Overlay = map[string][]byte{}
	for path, file := range open {
		if name, err := filepath.Rel(s.dir, path); err == nil {
			loader.Overlay[filepath.ToSlash(name)] = file.text
		}
		loader.Overlay[filepath.ToSlash(path)] = file.text // A module's source may be absolute.
	}
	if s.varFile != "" {
		loader.Overlay[s.varFile] = open[s.varFile].text
		loader.VarFiles = append(slices.Clip(loader.VarFiles), s.varFile)
	}
	diags, err := loader.CheckDraft(ctx, k.c, s.dir)
	if err != nil {
		diags = []lang.DiagnosticJSON{{Severity: "error", Summary: "The folder wasn't checked", Detail: err.Error()}}
	}
	found := findings{shownIn: nil}
	for _, d := range diags {
		path, converted := shownIn, protocol.Diagnostic{
			Severity: protocol.DiagnosticSeverityError, Source: protocol.NewOptional("novaplan"),
			Message: protocol.String(strings.TrimSuffix(d.Summary+": "+d.Detail, ": ")),
		}
		if d.Severity == "warning" {
			converted.Severity = protocol.DiagnosticSeverityWarning
		}
		if d.Range != nil {
			if path = filepath.FromSlash(d.Range.Filename); !filepath.IsAbs(path) {
				path = filepath.Join(s.dir, path)
			}
			converted.Range.Start = reported(d.Range.Start, open[path])
			converted.Range.End = reported(d.Range.End, open[path])
		}
		if path == cmp.Or(s.varFile, path) {
			found[path] = append(found[path], converted)
		}
	}
	return found
}

// reported converts a position from CheckDraft. The file is nil if it isn't open.
func reported(pos lang.PosJSON, file *source) protocol.Position {
	p := protocol.Position{Line: uint32(max(0, pos.Line-1)), Character: uint32(max(0, pos.Column-1))}
	if file != nil && p.Line == 0 {
		p.Character += file.mark
	}
	return p
}

// publish sends the diagnostics of the files for which they have changed. A module and its caller may both find a
// mistake, which is then sent once.
func (k *checker) publish(ctx context.Context) {
	type mistake struct {
		path, text string
		at         protocol.Range
	}
	all, seen := findings{}, map[mistake]bool{}
	for path := range k.published {
		all[path] = nil
	}
	for _, s := range slices.SortedFunc(maps.Keys(k.found), func(a, b subject) int {
		return cmp.Or(cmp.Compare(b.dir, a.dir), cmp.Compare(a.varFile, b.varFile))
	}) {
		for path, diags := range k.found[s] {
			all[path] = append(all[path], slices.DeleteFunc(slices.Clone(diags), func(d protocol.Diagnostic) bool {
				text, _, _ := strings.Cut(string(d.Message.(protocol.String)), "\n") // The rest names the caller.
				defer func() { seen[mistake{path, text, d.Range}] = true }()
				return seen[mistake{path, text, d.Range}]
			})...)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if old, sent := k.published[path]; !sent || !reflect.DeepEqual(old, all[path]) {
			// If the connection has failed, Serve ends.
			_ = k.client.PublishDiagnostics(context.WithoutCancel(ctx), &protocol.PublishDiagnosticsParams{
				URI: uri.File(path), Diagnostics: append([]protocol.Diagnostic{}, all[path]...),
			})
		}
	}
	k.published = all
}
