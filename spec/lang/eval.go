package lang

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// session holds the state of one call to Load that the folder and its modules share.
type session struct {
	ctx        context.Context
	dir        string // the spec's own folder
	version    string // see Options.Version
	lim        Limits
	confined   bool     // see Options.Confined
	commit     string   // see Options.Commit
	offline    bool     // see Options.Offline
	allowUnset bool     // see Options.AllowUnset
	unset      []string // the variables that have no value for that reason
	diags      hcl.Diagnostics
	// errors counts failures. A caller compares it before and after a call to learn whether that call failed.
	errors int
	seen   map[string]bool   // diagnostics already emitted by errorOnce and warnOnce
	budget int               // iterations left
	reads  map[string][]byte // see Folder.Reads

	touched    map[string]bool // see Folder.Touched
	gitModules []spec.Source   // see Folder.GitModules

	// filesWithBOM holds the names of the files with a byte-order mark that functions have read.
	filesWithBOM map[string]bool
	dataFiles    map[string]*dataFile // by their text
	keyPlaces    map[string][]string  // where decoded files have each key
	evaluating   hcl.Expression       // the innermost expression that evaluate is at
	// partial is set if a file didn't parse. Names that seem to be missing may be declared in that file.
	partial bool
	// hasLargeValue is set once a value exists with which templates could exhaust memory. From then on, templateBytes
	// counts the template output of the current evaluation, and measured holds the expressions that are instrumented to
	// count it.
	hasLargeValue bool
	templateBytes int
	measured      map[hcl.Expression]bool
	// stopReported is set once the diagnostic about stopped evaluation has been emitted.
	stopReported bool
	replay       *replay // set in Check only

	path []pathNode // the nodes being evaluated, outermost first
	// currentField is the block attribute whose references are being resolved, or nil. Hints use its type.
	currentField *fieldInfo
	tenant       string // the prefix of the folder's addresses; "" for the host stack
	catalog      catalogState
	files        map[string]*hcl.File // the sources, for inspecting how a value is spelled; see Folder.Files

	derived        map[spec.Address]*spec.Flavor // for the instances that write their own size
	root           *evaluator
	modules        map[spec.Address]*evaluator // the instances of modules
	moduleMessages map[string][]string         // the details that modules have reported, by place and summary
	// makeInstance is evaluator.instantiate. Calling that directly would make the tables of blocks, which it reads,
	// depend on themselves for their initialisation.
	makeInstance func(*evaluator, *moduleCall)
	// decodeBackup is evaluator.decodeDefaultBackup, for the same reason. backup is its result.
	decodeBackup func(*evaluator) backupBlock
	backup       *backupBlock
	// These count towards the limits.
	moduleCount, moduleElements int
	moduleBytes                 int64
}

// evaluator evaluates the blocks of the spec's own folder, or of one instance of a module.
type evaluator struct {
	placeholders map[string]cty.Value // the results of withPlaceholders, by reference

	*session
	workDir   string // the folder that paths are relative to
	top       *topLevelBlocks
	base      *hcl.EvalContext // the functions, and every fully evaluated root name
	variables map[string]*variable
	locals    map[string]*local
	localList []*local
	outputs   []*output
	quotas    []*block
	kinds     map[string]*kindBlocks
	calls     map[string]*moduleCall
	callList  []*moduleCall // spec order

	// The rest is set in a module. Its template has a source only.
	source  *moduleSource
	module  spec.Address // of the instance
	parent  *evaluator
	call    *moduleCall
	element int // of the call
}

// kindBlocks holds the blocks of one kind.
type kindBlocks struct {
	kind    kind
	list    []*block // spec order
	byLabel map[string]*block
	shared  map[string]*block // the blocks of other stacks by label, once the catalog is adopted
	pending int               // number of blocks not yet evaluated
}

// local is one local value.
type local struct {
	name  string
	item  attrItem
	rng   hcl.Range
	state evalState
	value cty.Value
}

// pathNode is an entry of evaluator.path. It is used to report cycles.
type pathNode struct {
	name string
	rng  hcl.Range
}

func (ev *evaluator) cancelled() bool { return ev.ctx.Err() != nil }

func (ev *evaluator) add(d *hcl.Diagnostic) {
	if d.Severity == hcl.DiagError {
		ev.errors++
	}
	if ev.replay != nil {
		ev.addReplayed(d)
		return
	}
	if ev.call != nil && d.Subject != nil {
		d = ev.inModule(d)
	}
	if d != nil {
		ev.diags = append(ev.diags, d)
	}
}

func (ev *evaluator) errorf(rng hcl.Range, summary, format string, args ...any) {
	ev.add(&hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: &rng,
	})
}

func (ev *evaluator) warnf(rng hcl.Range, summary, format string, args ...any) {
	ev.add(&hcl.Diagnostic{
		Severity: hcl.DiagWarning, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: &rng,
	})
}

// errorOnce reports an error once per source position and text, however many elements cause it.
func (ev *evaluator) errorOnce(rng hcl.Range, summary, detail string) {
	key := fmt.Sprintf("%s:%d %s %s", rng.Filename, rng.Start.Byte, summary, detail)
	if ev.seen[key] {
		ev.errors++
		return
	}
	ev.seen[key] = true
	ev.errorf(rng, summary, "%s", detail)
}

// reportMissing reports an undeclared name or omitted argument. It emits no diagnostic if a file didn't parse, since
// the name may be in that file.
func (ev *evaluator) reportMissing(rng hcl.Range, summary, detail string) {
	if ev.partial {
		ev.errors++
		return
	}
	ev.errorOnce(rng, summary, detail)
}

// enter puts a node on the path. It reports false when the chain of references is too long.
func (ev *evaluator) enter(name string, rng hcl.Range) bool {
	ev.path = append(ev.path, pathNode{name, rng})
	if len(ev.path) > ev.lim.References {
		ev.errorOnce(rng, "Chain of references too long",
			fmt.Sprintf("A chain of references is limited to %d.", ev.lim.References))
		return false
	}
	return true
}

func (ev *evaluator) leave() { ev.path = ev.path[:len(ev.path)-1] }

// reportCycle reports that name, which is being evaluated, is needed to evaluate itself.
func (ev *evaluator) reportCycle(name string) {
	start := 0
	for i, n := range ev.path {
		if n.name == name {
			start = i
			break
		}
	}
	var names, positions []string
	for _, n := range ev.path[start:] {
		names = append(names, n.name)
		positions = append(positions, fmt.Sprintf("%s is at %s", n.name, fileLine(n.rng)))
	}
	names = append(names, name)
	detail := fmt.Sprintf("%s. %s.", strings.Join(names, " -> "), strings.Join(positions, ", "))
	ev.errorOnce(ev.path[start].rng, "Reference cycle", detail)
}

// evalLocal evaluates a local value, once.
func (ev *evaluator) evalLocal(l *local) {
	name := ev.qualify("local." + l.name)
	switch l.state {
	case finished:
		return
	case running:
		ev.reportCycle(name)
		return
	}
	l.state = running
	l.value = cty.DynamicVal
	defer func(was *fieldInfo) { ev.currentField = was }(ev.currentField)
	ev.currentField = nil
	if ev.enter(name, l.rng) && ev.require(l.item.refs, nil, nil) {
		a := arg{ev: ev, expr: l.item.expr, rng: l.rng, name: name, refs: l.item.refs}
		if v, ok := a.evaluate(); ok && ev.checkValueSize(v, &a) {
			l.value = v
		}
	}
	ev.leave()
	l.state = finished
}

// checkValueSize refuses a value over the size limit, such as a string that was doubled repeatedly.
func (ev *evaluator) checkValueSize(v cty.Value, a *arg) bool {
	left := subtractWeight(v, ev.lim.Value)
	if left < 0 {
		a.fail("Value too large",
			"A local value is limited to %d characters, where an element of a list or map counts as %d.",
			ev.lim.Value, elementWeight)
		return false
	}
	ev.hasLargeValue = ev.hasLargeValue || ev.lim.Value-left > largeValueWeight
	return true
}

// evalBlock evaluates a block with all its elements, once.
func (ev *evaluator) evalBlock(b *block) {
	switch b.state {
	case finished:
		return
	case running:
		ev.reportCycle(string(b.address.Local()))
		return
	}
	b.state = running
	if ev.enter(string(b.address.Local()), b.def) && !ev.cancelled() {
		b.kind.decode(ev, b)
	} else {
		b.failed = true
	}
	ev.leave()
	b.state = finished
	ev.kinds[b.kind.name()].pending--
}

// context returns a context in which refs can be evaluated. The caller must have passed refs to require.
func (ev *evaluator) context(refs []hcl.Traversal) *hcl.EvalContext {
	if ev.catalog.adopted && ev.tenant == "" {
		return ev.borrow(ev.rootContext(refs), refs)
	}
	return ev.rootContext(refs)
}

// rootContext is context without the blocks that the host stack borrows.
func (ev *evaluator) rootContext(refs []hcl.Traversal) *hcl.EvalContext {
	var partial *hcl.EvalContext
	for _, t := range refs {
		root := t.RootName()
		if _, ok := ev.base.Variables[root]; ok {
			continue
		}
		v, complete, known := ev.rootValue(root, refs)
		switch {
		case !known: // The caller binds count, each and iterators.
		case complete:
			ev.base.Variables[root] = v
		default:
			if partial == nil {
				partial = ev.base.NewChild()
				partial.Variables = map[string]cty.Value{}
			}
			partial.Variables[root] = v
		}
	}
	return cmp.Or(partial, ev.base)
}

// rootValue returns the value of a root name such as "flavor". If some of its blocks aren't evaluated yet, complete is
// false and the value holds only the blocks that refs name.
func (ev *evaluator) rootValue(root string, refs []hcl.Traversal) (v cty.Value, complete, known bool) {
	switch {
	case root == "local":
		return ev.localRoot(refs)
	case root == "var" && ev.call != nil:
		v, complete = ev.variableRoot()
		return v, complete, true
	case root == spec.ModuleKind:
		return ev.moduleRoot(refs, (*moduleCall).earlyValue), false, true
	}
	k, ok := ev.kinds[root]
	if !ok || root == "instance" {
		return cty.NilVal, false, false
	}
	attrs := map[string]cty.Value{}
	if k.pending == 0 {
		for _, b := range ev.blocksOfKind(k) {
			attrs[b.label] = b.value(ev)
		}
		return cty.ObjectVal(attrs), true, true
	}
	for _, t := range refs {
		if t.RootName() != root {
			continue
		}
		if label, ok := stepName(t, 1); ok {
			if b := k.find(label); b != nil {
				attrs[label] = b.valueSoFar(ev)
			}
		}
	}
	return cty.ObjectVal(attrs), false, true
}

// blocksOfKind returns the blocks that a reference to a whole kind stands for.
func (ev *evaluator) blocksOfKind(k *kindBlocks) []*block {
	if ev.tenant == "" {
		return k.list
	}
	return k.visible()
}

func (ev *evaluator) localRoot(refs []hcl.Traversal) (v cty.Value, complete, known bool) {
	attrs := map[string]cty.Value{}
	complete = true
	for _, l := range ev.localList {
		if l.state != finished {
			complete = false
			break
		}
	}
	if complete {
		for _, l := range ev.localList {
			attrs[l.name] = l.value
		}
		return cty.ObjectVal(attrs), true, true
	}
	for _, t := range refs {
		if name, ok := stepName(t, 1); ok && t.RootName() == "local" {
			if l := ev.locals[name]; l != nil {
				attrs[name] = l.value
			}
		}
	}
	return cty.ObjectVal(attrs), false, true
}
