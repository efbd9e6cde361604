package specdir

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec"
)

// Stack identifies the stack that a folder declares.
type Stack struct {
	Name string `json:"name,omitempty"` // "" if mistakes hide it
	// Hostless is set for a folder that names its stack and has no hosts. It is a tenant's, unless the host stack has
	// that name.
	Hostless bool `json:"hostless,omitempty"`
}

// FindStack returns the stack of a folder that has spec files, whatever mistakes it has elsewhere. If they hide the
// name, the name at the folder's last plan counts.
func (l *Loader) FindStack(ctx context.Context, c *cli.Context, dir string) Stack {
	if applied, ok := Recall[Applied](l, c, dir); ok {
		return Stack{Name: cmp.Or(applied.Stack.Name, spec.DefaultStack), Hostless: applied.Stack.Hostless}
	}
	kept := ReadKeptCatalog(dir)
	if kept.Spec == nil && !mayNameStack(dir) {
		return Stack{Name: spec.DefaultStack}
	}
	result := l.tryWithoutCatalog(ctx, c, dir)
	switch named := result.Stack.Name != "" && result.Stack.Name != spec.DefaultStack; {
	case named, result.Stack.Name != "" && result.Diagnostics.ErrorCount == 0:
		return result.Stack
	case kept.Spec != nil:
		return Stack{Name: kept.Stack, Hostless: kept.Stack != kept.Spec.Stack}
	}
	return Stack{}
}

// tryWithoutCatalog evaluates a folder in a child process as if no stack shared anything. It returns an empty result if
// that fails.
func (l *Loader) tryWithoutCatalog(ctx context.Context, c *cli.Context, dir string) *Result {
	opts, err := l.langOptions(c)
	if err != nil {
		return &Result{}
	}
	req, err := newRequest(c, dir, opts, l.effectiveLimits())
	if err != nil {
		return &Result{}
	}
	req.Trial, req.Unconfined = true, true
	if err := req.setCatalog(emptyCatalog()); err != nil {
		return &Result{}
	}
	result, err := req.runChild(ctx)
	if err != nil {
		return &Result{}
	}
	return result
}

// mayNameStack reports whether any spec file may set an argument called stack. Most folders don't, and need no
// evaluation.
func mayNameStack(dir string) bool {
	assignment := regexp.MustCompile(`stack\s*=|stack"\s*:`)
	files, _ := os.ReadDir(dir)
	return slices.ContainsFunc(files, func(f os.DirEntry) bool {
		path := filepath.Join(dir, f.Name())
		if info, err := os.Stat(path); !IsSpecFile(f.Name()) || err != nil || !info.Mode().IsRegular() {
			return false
		}
		text, err := os.ReadFile(path)
		return err != nil || bytes.IndexByte(text, 0) >= 0 || assignment.Match(text) // UTF-16 has zero bytes.
	})
}
