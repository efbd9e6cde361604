package specdir

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/whatif"
)

// Loader evaluates spec folders with given variables and limits. The zero value is ready to use.
type Loader struct {
	Vars     []string // NAME=VALUE pairs, as given with -var
	VarFiles []string
	Limits   Limits // zero fields take their defaults
	// Change makes EvaluateInChild return the spec that the folder would have after it, and set Result.Outcome.
	Change *whatif.Change
	// Overlay replaces the content of files in an evaluation in this process; see Edits.
	Overlay map[string][]byte
	// Catalog supplies the blocks of other stacks. Without it no folder is a tenant's.
	Catalog CatalogFunc
	// KeepCatalog stores the catalog in the folder, for ReadKeptCatalog.
	KeepCatalog bool
	// AllowUnset accepts variables without a value; see lang.Options.
	AllowUnset bool
	// Unconfined lets EvaluateInChild read outside the folder and run git for modules, as Load does. It is for the
	// user's own folder, and never for files that others can push or upload.
	Unconfined bool
	// Commit lets EvaluateInChild read all of a followed commit; see lang.Options.
	Commit string
	// Background is other work that this process does during an evaluation, or nil.
	Background *Background
}

func (l *Loader) effectiveLimits() Limits {
	limits := l.Limits
	limits.MemoryMiB = cmp.Or(limits.MemoryMiB, DefaultLimits.MemoryMiB)
	limits.CPUSeconds = cmp.Or(limits.CPUSeconds, DefaultLimits.CPUSeconds)
	return limits
}

func (l *Loader) langOptions(c *cli.Context) (lang.Options, error) {
	o := lang.Options{Vars: map[string]string{}, VarFiles: l.VarFiles, Env: c.Env, Version: c.Build.Release}
	o.Overlay, o.AllowUnset = l.Overlay, l.AllowUnset
	for i, v := range l.Vars {
		name, value, ok := strings.Cut(v, "=")
		if !ok || name == "" {
			return o, fmt.Errorf("-var number %d: want NAME=VALUE", i+1) // Its text may be a secret.
		}
		o.Vars[name] = value
	}
	return o, nil
}

// Load evaluates the spec in dir in this process, and prints all its diagnostics.
func (l *Loader) Load(ctx context.Context, c *cli.Context, dir string) (*lang.Folder, error) {
	folder, diags, err := l.Evaluate(ctx, c, dir)
	if err == nil {
		err = c.PrintDiagnostics(folder, diags)
	}
	if err != nil {
		return nil, err
	}
	return folder, nil
}

// Evaluate is like Load, but leaves printing the diagnostics to the caller. If the folder exceeds a limit, it prints
// that and exits the process.
func (l *Loader) Evaluate(ctx context.Context, c *cli.Context, dir string) (*lang.Folder, hcl.Diagnostics, error) {
	opts, err := l.langOptions(c)
	if err == nil {
		err = CheckPath(dir)
	}
	if err != nil {
		return nil, nil, err
	}
	return l.evaluateInProcess(ctx, c, dir, opts, func(result *Result) { result.Print(c.Err) })
}

// EvaluateForJSON is like Evaluate, for callers whose output is a JSON document of diagnostics. An exceeded limit is
// printed in that form, and a path that is not a folder becomes a diagnostic.
func (l *Loader) EvaluateForJSON(
	ctx context.Context, c *cli.Context, dir string,
) (*lang.Folder, hcl.Diagnostics, error) {
	opts, err := l.langOptions(c)
	if err != nil {
		return nil, nil, err
	}
	return l.evaluateInProcess(ctx, c, dir, opts, func(result *Result) {
		_ = render.WriteJSON(c.Out, result.Diagnostics) // The process is about to fail anyway.
	})
}
