package lang

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// A module block is a call. Its source (module_source.go) is read once, and each of its elements gets an evaluator of
// its own, with the module's variables, locals and blocks. Arguments and outputs (module_values.go) are evaluated one
// by one when they are needed, so two modules can use each other's outputs as long as no value needs itself.

// moduleCall is a module block.
type moduleCall struct {
	*block
	args      map[string]*attrItem // by the name of the variable
	source    *moduleSource        // nil if it couldn't be read
	instances []*evaluator         // one for each element, once the call is expanded

	value        cty.Value // the result of earlyValue
	valueIsFresh bool      // no output was evaluated since
}

// moduleTable describes the arguments of a module block that aren't variables. They are read by hand.
var moduleTable = (&table[struct{}]{
	kindName: spec.ModuleKind,
	doc:      "Uses the blocks of another folder. Every other argument sets the module's variable of that name.",
	fields: []field[struct{}]{
		addressOnly(newField[struct{}]("source", "string", nil)).mandatory().
			withDoc("the module's folder, such as `\"./team\"` or `\"git::../repo//team?ref=v1\"`"),
		addressOnly(newField[struct{}]("depends_on", "list of instance addresses", nil)).
			withDoc("the module's instances are created after these"),
	},
}).build("module block")

// foreignArguments maps the arguments of Terraform's module blocks that have no meaning here to advice.
var foreignArguments = map[string]string{
	"version":   "There is no registry with versions. For a git repository, end the source with ?ref=TAG.",
	"providers": "There are no providers here. Remove the argument.",
}

// rootOnlyBlocks lists the blocks that describe the fleet as a whole, which a module can't have.
var rootOnlyBlocks = append([]string{"scheduler", "migration", "fencing", "backup", "quota", "state"}, hostStackKinds...)

// refuseInModule reports a block that a module can't have, and returns true if it did.
func (ev *evaluator) refuseInModule(typ string, at hcl.Range) bool {
	if ev.source == nil || !slices.Contains(rootOnlyBlocks, typ) {
		return false
	}
	advice := ""
	if slices.Contains(hostStackKinds, typ) {
		advice = ", and pass it to the module as an argument"
	}
	ev.errorf(at, "Not in a module", "A module can't have %s blocks. Move the block to the spec's own folder%s.",
		typ, advice)
	return true
}

// collectCall adds a module block.
func (ev *evaluator) collectCall(b *block, body hcl.Body) {
	if !spec.IsModuleName(b.label) {
		ev.errorf(b.labelRng, "Invalid name", "A module's name is a letter, followed by letters, digits, - and _.")
		return
	}
	if old := ev.calls[b.label]; old != nil {
		ev.errorf(b.def, "Duplicate module", "There is a block module %q already, at %s.", b.label, fileLine(old.def))
		return
	}
	attrs, diags := body.JustAttributes()
	for _, d := range diags {
		ev.add(d)
	}
	b.kind, b.content = moduleTable, &content{header: b.def}
	b.address = spec.NewAddress(spec.ModuleKind, b.label).InModule(ev.module)
	call := &moduleCall{block: b, args: map[string]*attrItem{}}
	for _, name := range sortedKeys(attrs) {
		a := attrs[name]
		if i, ok := moduleTable.sch.index[name]; ok {
			b.content.attrs = append(b.content.attrs, moduleTable.sch.newItem(i, a.Expr, a.Range, nil))
		} else if advice, ok := foreignArguments[name]; ok {
			ev.errorf(a.NameRange, "Unsupported argument", "%s", advice)
		} else {
			item := newAttrItem(0, a.Expr, a.Range, nil)
			call.args[name] = &item
		}
	}
	moduleTable.checkRequired(ev, b.content, "a module block")
	ev.addCall(call)
}

func (ev *evaluator) addCall(call *moduleCall) {
	if ev.calls == nil {
		ev.calls = map[string]*moduleCall{}
	}
	ev.calls[call.label], ev.callList = call, append(ev.callList, call)
}

// newScope returns an evaluator without blocks, for the folder dir.
func (s *session) newScope(dir string) *evaluator {
	ev := &evaluator{
		session: s, workDir: dir, top: &topLevelBlocks{},
		variables: map[string]*variable{}, locals: map[string]*local{}, kinds: map[string]*kindBlocks{},
	}
	for _, k := range allKinds() {
		ev.kinds[k.name()] = &kindBlocks{kind: k, byLabel: map[string]*block{}}
	}
	paths := map[string]cty.Value{"module": str(filepath.ToSlash(dir)), "root": str(filepath.ToSlash(s.dir))}
	ev.base = &hcl.EvalContext{Variables: map[string]cty.Value{"path": cty.ObjectVal(paths)}}
	return ev
}

// addInstance returns an evaluator without blocks for the next element of a call.
func (ev *evaluator) addInstance(call *moduleCall, dir string) *evaluator {
	child := ev.newScope(dir)
	child.parent, child.call, child.element = ev, call, len(call.instances)
	child.module = call.elementAddress(child.element)
	call.instances, ev.modules[child.module] = append(call.instances, child), child
	return child
}

// expandCall evaluates the count or for_each of a call and makes its instances, once. It reports whether that
// succeeded.
func (ev *evaluator) expandCall(call *moduleCall) bool {
	switch name := string(call.address.Local()); call.state {
	case running:
		ev.reportCycle(name)
		return false
	case waiting:
		call.state = running
		ok := ev.enter(name, call.def) && ev.expand(call.block) && call.source != nil && ev.admitCall(call)
		ev.leave()
		call.state, call.failed = finished, !ok
		for ok && len(call.instances) < call.size() && !ev.cancelled() {
			ev.makeInstance(ev, call)
		}
		if ok && call.size() == 0 { // No instance will look at the arguments.
			for _, name := range sortedKeys(call.args) {
				ev.require(call.args[name].refs, call.block, nil)
			}
		}
		call.failed = call.failed || len(call.instances) < call.size()
	}
	return !call.failed
}

// admitCall checks the limits before a call's instances are made. Each counts as if its files were there again.
func (ev *evaluator) admitCall(call *moduleCall) bool {
	ev.moduleCount += call.size()
	ev.moduleBytes += int64(call.size()) * int64(call.source.bytes)
	switch {
	case ev.moduleCount > ev.lim.Modules:
		ev.errorOnce(call.def, "Limit exceeded", fmt.Sprintf(
			"A spec is limited to %d modules, where each element of a count or for_each is one.", ev.lim.Modules))
	case ev.moduleBytes > int64(ev.lim.FolderBytes):
		ev.errorOnce(call.def, "Limit exceeded", fmt.Sprintf(
			"The files of modules are limited to %s in all, and count once for each use.",
			bytesText(ev.lim.FolderBytes)))
	default:
		return true
	}
	return false
}

// admitElements checks the limit on the elements of all blocks in modules, which multiply with those of the modules.
func (ev *evaluator) admitElements(b *block) bool {
	if ev.call == nil {
		return true
	}
	ev.moduleElements += b.size()
	if ev.moduleElements <= ev.lim.Elements {
		return true
	}
	ev.errorOnce(b.def, "Limit exceeded",
		fmt.Sprintf("The blocks of all modules are limited to %d elements together.", ev.lim.Elements))
	return false
}

// instantiate makes the next instance of a call. It evaluates nothing but the declarations of variables.
func (ev *evaluator) instantiate(call *moduleCall) {
	source := call.source
	child := ev.addInstance(call, source.dir)
	child.source, child.base.Functions = source, source.template.base.Functions
	diags, errors := ev.diags, ev.errors
	child.declare()
	ev.diags, ev.errors = diags, errors // The template has reported the same.
	for _, inner := range child.callList {
		inner.source = source.template.calls[inner.label].source
	}
	for _, o := range child.outputs {
		o.late = source.late[o.name]
	}
}

// declare collects the blocks of the evaluator's module, and declares its variables and outputs.
func (ev *evaluator) declare() {
	for _, body := range ev.source.bodies {
		ev.top.collect(ev, body)
	}
	ev.sortLocals()
	ev.declareVariables(ev.top.variables)
	ev.outputs = ev.collectOutputs(ev.top.outputs)
}

// walk calls visit for ev and then for the instances of its calls, in spec order.
func (ev *evaluator) walk(visit func(*evaluator)) {
	visit(ev)
	for _, call := range ev.callList {
		if ev.expandCall(call) {
			for _, child := range call.instances {
				child.walk(visit)
			}
		}
	}
}

// allBlocks returns the blocks of a kind in ev and in its modules, in spec order.
func (ev *evaluator) allBlocks(kind string) (all []*block) {
	if len(ev.callList) == 0 {
		return ev.kinds[kind].list
	}
	ev.walk(func(in *evaluator) { all = append(all, in.kinds[kind].list...) })
	return all
}

// blockAt returns the block of the folder or of a module that has an address or element, or nil.
func (s *session) blockAt(a spec.Address) *block {
	if s.replay != nil {
		return s.replayedBlock(a)
	}
	owner := s.root
	if module := a.Module(); module != "" {
		if owner = s.modules[module]; owner == nil {
			return nil
		}
	}
	kind := a.Kind()
	if k := owner.kinds[kind]; k != nil {
		return k.byLabel[a.Label()]
	}
	if call := owner.calls[a.Label()]; call != nil && kind == spec.ModuleKind {
		return call.block
	}
	return nil
}

// qualify returns the name of a value of ev as the spec's own folder would call it: module.team.local.size.
func (ev *evaluator) qualify(name string) string {
	return string(spec.Address(name).InModule(ev.module.Local()))
}

// maxRepeatedMessages is how many messages one place in a module gets, however many instances the module has.
const maxRepeatedMessages = 3

// inModule returns a diagnostic of a module's instance with a note that names the instance. It returns nil if others
// have said the same.
func (ev *evaluator) inModule(d *hcl.Diagnostic) *hcl.Diagnostic {
	place := fmt.Sprintf("%s %s", d.Subject, d.Summary)
	said := ev.moduleMessages[place]
	if len(said) == maxRepeatedMessages || slices.Contains(said, d.Detail) {
		return nil
	}
	ev.moduleMessages[place] = append(said, d.Detail)
	with := *d
	with.Detail = strings.TrimSpace(
		fmt.Sprintf("%s\n\nThis is in %s (%s).", d.Detail, ev.module.Local(), fileLine(ev.call.def)))
	return &with
}

// finishModule evaluates the unreferenced parts of a module's instance, so that their mistakes show too.
func (ev *evaluator) finishModule() {
	for _, o := range ev.outputs {
		ev.evalOutput(o)
	}
	if b := ev.singleBlock(ev.top.novaplan, "novaplan"); b != nil {
		for _, item := range b.content.attrs {
			if name := settingsTable.sch.fields[item.field].name; name != "required_version" {
				ev.errorf(item.rng, "Not in a module",
					"A module can't set %s. Its novaplan block can have required_version only.", name)
			}
		}
		ev.decodeIdentity(&topLevelBlocks{novaplan: []*block{b}}, &spec.Spec{})
	}
}

// applyDependsOn makes the instances in ev, a module's instance, wait for the depends_on of its call.
func (ev *evaluator) applyDependsOn() {
	item := ev.call.content.attr(moduleTable.sch, "depends_on")
	if item == nil || item.broken {
		return
	}
	a := ev.callArg("depends_on", item)
	after, ok := a.addresses()
	item.broken = !ok
	if len(after) == 0 {
		return
	}
	for _, b := range ev.allBlocks("instance") {
		list, _ := b.elements.([]spec.Instance)
		own, joined := []spec.Address(nil), slices.Clip(after)
		for i := range list {
			if !spec.SameList(own, list[i].DependsOn) {
				joined = slices.Concat(list[i].DependsOn, after)
			}
			own, list[i].DependsOn = list[i].DependsOn, joined
		}
	}
}

// callArg returns an argument of the call that made ev, for evaluation in the caller's folder.
func (ev *evaluator) callArg(name string, item *attrItem) *arg {
	return &arg{
		ev: ev.parent, scope: scope{block: ev.call.block}.forKey(ev.element),
		item: item, expr: item.expr, rng: item.rng, name: name, refs: item.refs,
	}
}
