package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// loader evaluates spec folders with given variables and limits. The zero value is ready to use.
type loader struct {
	vars     []string // NAME=VALUE pairs, as given with -var
	varFiles []string
	limits   evaluationLimits // zero fields take their defaults
}

// specFlags says how to read a spec, and whether to try it on simulated hosts.
type specFlags struct {
	loader
	simulate bool
}

// addLoaderFlags adds the flags of every command that evaluates a spec.
func addLoaderFlags(cmd *cobra.Command, f *loader) {
	cmd.Flags().StringArrayVar(&f.vars, "var", nil,
		"value of a variable, as `NAME=VALUE`; again for more (also NOVAPLAN_VAR_name)")
	cmd.Flags().StringArrayVar(&f.varFiles, "var-file", nil,
		"`FILE` of values of variables; again for more, the last one wins")
	cmd.Flags().IntVar(&f.limits.MemoryMiB, "max-memory", defaultEvaluation.MemoryMiB,
		"memory for evaluating the spec, in MiB")
	cmd.Flags().IntVar(&f.limits.CPUSeconds, "max-cpu", defaultEvaluation.CPUSeconds,
		"processor time for evaluating the spec, in seconds")
	for _, name := range limitFlags { // few folders need them, and the message about a limit names them
		cmd.Flags().Lookup(name).Hidden = true
	}
}

// limitFlags raise the limits of evaluationLimits.
var limitFlags = []string{"max-memory", "max-cpu"}

func (f *loader) evaluation() evaluationLimits {
	l := f.limits
	l.MemoryMiB, l.CPUSeconds = cmp.Or(l.MemoryMiB, defaultEvaluation.MemoryMiB),
		cmp.Or(l.CPUSeconds, defaultEvaluation.CPUSeconds)
	return l
}

// addSourceFlags adds the flags of commands that evaluate a spec and contact its hosts.
func addSourceFlags(cmd *cobra.Command, f *specFlags) {
	addLoaderFlags(cmd, &f.loader)
	cmd.Flags().BoolVar(&f.simulate, "simulate", false,
		"on simulated hosts, with a record of their own: nothing real is touched")
}

func (f *loader) options(c *cli) (lang.Options, error) {
	o := lang.Options{Vars: map[string]string{}, VarFiles: f.varFiles, Env: c.Env, Version: c.Build.Release}
	for _, v := range f.vars {
		name, value, ok := strings.Cut(v, "=")
		if !ok || name == "" {
			return o, fmt.Errorf("-var %q: want NAME=VALUE", v)
		}
		o.Vars[name] = value
	}
	return o, nil
}

// load evaluates the spec in dir in this process, and prints all its diagnostics.
func (f *loader) load(ctx context.Context, c *cli, dir string) (*lang.Folder, error) {
	folder, diags, err := f.inspect(ctx, c, dir)
	if err == nil {
		err = c.diagnose(folder, diags)
	}
	if err != nil {
		return nil, err
	}
	return folder, nil
}

// inspect is like Load, but leaves printing the diagnostics to the caller. If the folder exceeds a limit, it prints
// that and exits the process.
func (f *loader) inspect(ctx context.Context, c *cli, dir string) (*lang.Folder, hcl.Diagnostics, error) {
	opts, err := f.options(c)
	if err == nil {
		err = noFolder(dir)
	}
	if err != nil {
		return nil, nil, err
	}
	folder, diags := c.loadFolder(ctx, dir, opts, f.evaluation(), func(doc *evaluation) { doc.print(c.Err) })
	return folder, diags, nil
}

// inspectForJSON is like Evaluate, for callers whose output is a JSON document of diagnostics. An exceeded limit is
// printed in that form, and a path that is not a folder becomes a diagnostic.
func (f *loader) inspectForJSON(ctx context.Context, c *cli, dir string) (*lang.Folder, hcl.Diagnostics, error) {
	opts, err := f.options(c)
	if err != nil {
		return nil, nil, err
	}
	folder, diags := c.loadFolder(ctx, dir, opts, f.evaluation(), func(doc *evaluation) {
		_ = writeJSON(c.Out, doc.Diagnostics) // The process is about to fail anyway.
	})
	return folder, diags, nil
}

// noFolder says what somebody may have meant who names something else where a folder belongs; nil when there is nothing
// to say.
func noFolder(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a file; name the folder it is in", dir)
	}
	if a, wrong := spec.ParseAddress(requote(dir)); errors.Is(err, fs.ErrNotExist) && wrong == nil &&
		a.Kind() == "instance" {
		return &wire.Error{
			Code: "usage", Message: fmt.Sprintf("%s is no folder but an address", dir),
			Detail: []string{
				fmt.Sprintf("novaplan explain '%s' is about one instance; -target '%s' plans for it alone.", a, a),
			},
		}
	}
	return nil
}

// neverApplied is what there is to say of a folder without a record.
func (p place) checkExists() error {
	if p.server != nil || cluster.Exists(p.record()) {
		return nil
	}
	dir := p.dir
	if dir == "." {
		dir = "this folder"
	}
	return &wire.Error{
		Code: api.CodeNotFound, Message: "nothing was ever applied from " + dir,
		Detail: []string{"Name the folder of a spec, or a server with -addr."},
	}
}

// diagnose writes diagnostics with their snippets. It returns an error when one of them is.
func (c *cli) diagnose(folder *lang.Folder, diags hcl.Diagnostics) error {
	if len(diags) == 0 {
		return nil
	}
	var files map[string]*hcl.File
	if folder != nil {
		files = folder.Files
	}
	opts := lang.TextOptions{Color: c.palette(c.Err).Enabled(), Width: c.width()}
	var text strings.Builder
	_ = lang.WriteText(&text, diags, files, opts) // a Builder takes everything
	if _, err := fmt.Fprint(c.Err, escape.Trust(text.String())); err != nil {
		return err
	}
	if diags.HasErrors() {
		return exit(exitError)
	}
	return nil
}
