//lint:file-ignore ST1005 These errors are the sentences of a diagnostic.

package lang

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// moduleFolder is where a module's files are.
type moduleFolder struct {
	dir      string // absolute
	shown    string // the folder in the names of its files: relative to the spec's, with slashes
	checkout string // the copy of a git revision that holds dir, or ""
}

// moduleSource is the parsed content of a module's folder.
type moduleSource struct {
	moduleFolder
	bodies   []hcl.Body
	bytes    int
	depth    int // 1 more than its deepest child module
	misnamed []*misnamedFile
	// template has the module's blocks, and is never evaluated. It reports the mistakes that don't depend on a call.
	template *evaluator
	late     map[string]bool // the outputs that read what the planner decides
}

// maxModuleFolders limits how many different folders the modules of a spec have.
const maxModuleFolders = 1000

// loadModules reads the sources of the calls of ev, whose files are in from. callers lists the folders that lead there.
func (ld *loader) loadModules(ev *evaluator, from moduleFolder, callers []moduleFolder) {
	callers = append(slices.Clip(callers), from)
	for _, call := range ev.callList {
		item := call.content.attr(moduleTable.sch, "source")
		if item == nil || ev.cancelled() || ev.stopReported {
			continue
		}
		at := item.expr.Range()
		text, diags := ev.evaluate(item.expr, &hcl.EvalContext{})
		if diags.HasErrors() || text.Type() != cty.String || text.IsNull() || !text.IsKnown() {
			ev.errorf(at, "Invalid source", "The source of a module is a plain string, such as \"./team\". "+
				"It is read before anything is evaluated, so it can't use variables or functions.")
			continue
		}
		if _, err := gitsource.Parse(text.AsString()); err == nil && ev.offline &&
			strings.HasPrefix(text.AsString(), gitsource.Prefix) {
			ev.warnf(at, "Module not checked", "A module in git isn't read here. `novaplan validate` checks it.")
			ev.errors++ // What uses the module fails without a message.
			continue
		}
		if strings.HasPrefix(text.AsString(), gitsource.Prefix) {
			ev.gitModules = append(ev.gitModules, sourceOf(at))
		}
		folder, err := ld.findModule(from, text.AsString())
		if err == nil {
			call.source, err = ld.loadSource(folder, callers)
		}
		if err != nil {
			ev.errorf(at, "Module not readable", "%s.", err)
		} else {
			ev.checkArguments(call)
		}
	}
}

// findModule returns the folder that a source names.
func (ld *loader) findModule(from moduleFolder, source string) (moduleFolder, error) {
	slashed := filepath.ToSlash(source) + "/"
	switch {
	case strings.HasPrefix(source, gitsource.Prefix):
		return ld.findInGit(from, source)
	case strings.HasPrefix(slashed, "./"), strings.HasPrefix(slashed, "../"), platform.Rooted(source):
		return ld.followPath(from, source)
	case strings.ContainsAny(source, ":@") || strings.Count(slashed, "/") > 2:
		return from, fmt.Errorf("%q isn't on this disk: %w. A folder's path begins with ./ or ../",
			spec.WithoutLogins(source), gitsource.ErrRemote)
	}
	return from, fmt.Errorf("The path of a module begins with ./ or ../: write %q", "./"+source)
}

// followPath returns the folder at a path that is written in from.
func (ld *loader) followPath(from moduleFolder, name string) (moduleFolder, error) {
	to := moduleFolder{dir: filepath.Clean(name), shown: path.Clean(filepath.ToSlash(name))}
	if !platform.Rooted(name) {
		to = moduleFolder{filepath.Join(from.dir, name), path.Join(from.shown, to.shown), from.checkout}
	}
	if to.checkout != "" {
		if _, err := resolveInside(to.checkout, to.dir); err != nil {
			return to, fmt.Errorf("%q leads out of the git repository that this module is from", name)
		}
	}
	to.dir = textfile.Spelled(to.dir)
	if err := ld.ev.checkInside(to.dir); errors.Is(err, errOutside) && ld.opts.Commit != "" {
		return to, fmt.Errorf("%q is %w. Commit the module, or add its repository as a submodule", name, err)
	} else if errors.Is(err, errOutside) {
		return to, fmt.Errorf("%q is %w. Move the module into the spec's folder", name, err)
	} else if err != nil {
		return to, fmt.Errorf("%q: %w", name, err)
	}
	return to, nil
}

// ErrGitModule is why a followed branch refuses a module with a git:: source.
var ErrGitModule = errors.New("A followed branch doesn't run git for a git:: source. Add the module's repository " +
	"with git submodule add, and write its path")

// GitModules returns the places of the git:: sources of the folder and its modules.
func (f *Folder) GitModules() []spec.Source { return f.ev.gitModules }

// findInGit returns the folder of a module in a copy of a git revision. A confined folder can't have one, because a
// repository's configuration can make git read other folders.
func (ld *loader) findInGit(from moduleFolder, text string) (moduleFolder, error) {
	source, err := gitsource.Parse(text)
	if err != nil {
		return from, fmt.Errorf("%q can't be used: %w", spec.WithoutLogins(text), err)
	}
	if ld.opts.Commit != "" {
		return from, ErrGitModule
	} else if ld.opts.Confined {
		return from, errors.New("A server reads plain files in the spec's folder only, and doesn't run git for a " +
			"module. Put the module's files there, and write their path")
	}
	repository, err := ld.followPath(from, source.Repository)
	if err != nil {
		return from, err
	}
	shown, key := repository.shown+"@"+source.Ref, repository.dir+"\x00"+source.Ref
	if ld.checkouts[key] == "" { // A branch that moves meanwhile must not give two modules different commits.
		ld.checkouts[key], err = gitsource.Checkout(ld.ev.ctx, repository.dir, source.Ref)
		if err != nil {
			return from, fmt.Errorf("The repository %s can't be read at %s: %w", repository.shown, source.Ref, err)
		}
	}
	return ld.followPath(moduleFolder{ld.checkouts[key], shown, ld.checkouts[key]}, source.Folder)
}

// loadSource reads a module's folder, once, and the modules that it uses.
func (ld *loader) loadSource(folder moduleFolder, callers []moduleFolder) (*moduleSource, error) {
	if at := slices.IndexFunc(callers, func(c moduleFolder) bool { return sameFile(c.dir, folder.dir) }); at >= 0 {
		var names []string
		for _, c := range append(slices.Clone(callers[at:]), folder) {
			names = append(names, c.shown)
		}
		return nil, fmt.Errorf("A module can't use itself, and these folders form a cycle: %s",
			strings.Join(names, " -> "))
	}
	source, depth := ld.sources[folder.dir], 1
	if source != nil {
		depth = source.depth
	}
	switch {
	case len(callers)-1+depth > spec.MaxModuleDepth:
		return nil, fmt.Errorf("Modules can be nested %d deep", spec.MaxModuleDepth)
	case source != nil:
		return source, nil
	case len(ld.sources) >= maxModuleFolders:
		return nil, fmt.Errorf("The modules of a spec are limited to %d different folders", maxModuleFolders)
	}
	source = &moduleSource{moduleFolder: folder, depth: 1}
	if err := ld.readSource(source); err != nil {
		return nil, err
	}
	ld.sources[folder.dir] = source
	t := ld.ev.newScope(folder.dir)
	source.template, t.source, t.base.Functions = t, source, t.functions()
	t.declare()
	t.refuseReservedVariables()
	ld.loadModules(t, folder, callers)
	for _, call := range t.callList {
		if call.source != nil {
			source.depth = max(source.depth, 1+call.source.depth)
		}
	}
	source.findLateOutputs()
	return source, nil
}

// readSource parses the spec files of a module. They count as read by a function, so that a watcher follows them.
func (ld *loader) readSource(source *moduleSource) error {
	ld.ev.reads[source.dir] = nil
	entries, err := os.ReadDir(source.dir)
	if err != nil {
		return fmt.Errorf("The folder %s can't be read: %w", source.shown, unwrapPathError(err))
	}
	found := false
	for _, e := range entries {
		name, full := path.Join(source.shown, e.Name()), filepath.Join(source.dir, e.Name())
		switch {
		case isIgnoredFile(e.Name()):
		case strings.HasSuffix(name, SpecSuffix), strings.HasSuffix(name, SpecJSONSuffix):
			found = true
			src, ok := ld.readText(name, full, ld.opts.Confined)
			ld.ev.reads[full] = ld.saved[name]
			if !ok {
				continue
			}
			if f := ld.parseFile(name, src); f != nil {
				ld.ev.checkObjectKeys(f.Body, f.Bytes)
				source.bodies, source.bytes = append(source.bodies, f.Body), source.bytes+len(src)
			}
		case strings.HasSuffix(name, VarsSuffix), strings.HasSuffix(name, VarsJSONSuffix):
			ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: "File not read", Detail: name +
				" isn't read: a module's variables get their values from the arguments of its module block."})
		case !e.IsDir():
			if n := classifyMisnamed(e.Name()); n != nil && !n.holdsVars {
				source.misnamed = append(source.misnamed, n)
			}
		}
	}
	if !found {
		return fmt.Errorf("The folder %s has no *%s or *%s file", source.shown, SpecSuffix, SpecJSONSuffix)
	}
	return nil
}

// refuseReservedVariables refuses the variables of a module that no call could set.
func (ev *evaluator) refuseReservedVariables() {
	for _, name := range sortedKeys(ev.variables) {
		if hasKey(moduleTable.sch.index, name) || hasKey(foreignArguments, name) {
			ev.errorf(ev.variables[name].rng, "Invalid name",
				"%s is reserved in module blocks, so a module's variable needs another name.", name)
		}
	}
}

// checkArguments compares the arguments of a call with the module's variables.
func (ev *evaluator) checkArguments(call *moduleCall) {
	declared := call.source.template.variables
	for _, name := range sortedKeys(call.args) {
		if declared[name] == nil {
			ev.reportMissing(call.args[name].rng, "Unsupported argument", fmt.Sprintf(
				"The module in %s has no variable %q.%s", call.source.shown, name,
				didYouMean(name, append(sortedKeys(declared), moduleTable.sch.names()...))))
		}
	}
	for _, name := range sortedKeys(declared) {
		if v := declared[name]; v.def == nil && call.args[name] == nil {
			ev.errorf(call.def, "Missing argument", "The module needs the argument %q, because that variable (%s) "+
				"has no default.", name, fileLine(v.rng))
		}
	}
}

// findUnreadInModules warns of the misnamed files in modules' folders, with their blocks in each instance.
func (ld *loader) findUnreadInModules(f *Folder) {
	for _, dir := range sortedKeys(ld.sources) {
		source := ld.sources[dir]
		for _, n := range source.misnamed {
			full := filepath.Join(dir, n.name)
			if _, read := ld.ev.reads[full]; read && !n.certain {
				continue // A function reads the file.
			}
			src, err := readConfined(dir, full, ld.ev.lim.FileBytes)
			if err == nil {
				src, _, _ = textfile.Decode(src) // Text that can't be decoded has no blocks.
			}
			held, _ := ld.listBlocks(n.name, src)
			b := UnreadFile{
				File: path.Join(source.shown, n.name), Rename: path.Join(source.shown, suggestedFileName(n, src)),
			}
			_, err = os.Lstat(filepath.Join(dir, path.Base(b.Rename)))
			b.Taken, b.Blocks = err == nil, ld.undeclaredInInstances(source, held)
			if len(b.Blocks) > 0 {
				f.unread = append(f.unread, b)
				ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: "File not read", Detail: b.warningText()})
			}
		}
	}
}

// undeclaredInInstances returns the addresses that the blocks in held would add to the instances of a module.
func (ld *loader) undeclaredInInstances(source *moduleSource, held []spec.Address) []spec.Address {
	var all []spec.Address
	ld.ev.walk(func(in *evaluator) {
		for i := 0; i < len(held) && in.source == source; i++ {
			all = append(all, held[i].InModule(in.module))
		}
	})
	return ld.undeclaredBlocks(all)
}
