package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/charmbracelet/x/term"
	"github.com/hashicorp/hcl/v2"
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// specFlags are the flags of every command that loads a spec.
type specFlags struct {
	vars     []string
	varFiles []string
	simulate bool
	limits   evaluationLimits // zero: the default
}

func (f *specFlags) add(cmd *cobra.Command) {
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

func (f *specFlags) evaluation() evaluationLimits {
	l := f.limits
	l.MemoryMiB, l.CPUSeconds = cmp.Or(l.MemoryMiB, defaultEvaluation.MemoryMiB),
		cmp.Or(l.CPUSeconds, defaultEvaluation.CPUSeconds)
	return l
}

func (f *specFlags) addSimulate(cmd *cobra.Command) {
	f.add(cmd)
	cmd.Flags().BoolVar(&f.simulate, "simulate", false,
		"on simulated hosts, with a record of their own: nothing real is touched")
}

func (f *specFlags) options(c *cli) (lang.Options, error) {
	o := lang.Options{Vars: map[string]string{}, VarFiles: f.varFiles, Env: c.Env, Version: release()}
	for _, v := range f.vars {
		name, value, ok := strings.Cut(v, "=")
		if !ok || name == "" {
			return o, fmt.Errorf("-var %q: want NAME=VALUE", v)
		}
		o.Vars[name] = value
	}
	return o, nil
}

// load reads the spec in dir and says everything that is wrong with it.
func (f *specFlags) load(ctx context.Context, c *cli, dir string) (*lang.Folder, error) {
	opts, err := f.options(c)
	if err != nil {
		return nil, err
	}
	if err := noFolder(dir); err != nil {
		return nil, err
	}
	folder, diags := c.loadFolder(ctx, dir, opts, f.evaluation(), c.reportText)
	if err := c.diagnose(folder, diags); err != nil {
		return nil, err
	}
	return folder, nil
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
func neverApplied(dir string) error {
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
	opts := lang.TextOptions{Color: c.palette(c.Err).Enabled()}
	if f, ok := escape.Raw(c.Err).(*os.File); ok {
		if w, _, err := term.GetSize(f.Fd()); err == nil {
			opts.Width = min(w, 120)
		}
	}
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
