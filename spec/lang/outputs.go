package lang

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/novaplan/novaplan/spec"
)

// Decided holds the facts about an instance that only the planner and the hosts know. Outputs can read them.
type Decided struct {
	Host  spec.Address // "" until the instance is placed
	State string       // the current state; "" until the instance exists
	UUID  string
	NICs  []DecidedNIC // in the order of the instance's NICs
}

// DecidedNIC holds the addresses assigned to a NIC.
type DecidedNIC struct {
	FixedIP, MAC string
	FixedIPv6    string
	// The other fields help to find the NIC's block. Without them, its position does.
	Name     string
	Network  spec.Address
	VLAN     int
	ExtraIPs string // separated by spaces
}

// OutputValue is an evaluated output.
type OutputValue struct {
	Name        string
	Description string
	Sensitive   bool
	JSON        json.RawMessage // the value; set for sensitive outputs too
	Source      spec.Source
	Type        json.RawMessage // in Terraform's notation, such as ["list","string"]
	// Unknown is set, and JSON empty, if the value depends on a variable that Folder.Unset names.
	Unknown bool
}

type output struct {
	name        string
	description string
	sensitive   bool
	value       attrItem
	rng         hcl.Range
	block       *block

	// The rest is used in a module.
	late   bool
	state  evalState
	result cty.Value // of an early output
}

// arg returns the output's value for evaluation by ev, in ctx if that isn't nil.
func (o *output) arg(ev *evaluator, ctx *hcl.EvalContext) *arg {
	return &arg{ev: ev, expr: o.value.expr, rng: o.value.rng, name: "output." + o.name, refs: o.value.refs, ctx: ctx}
}

var outputTable = (&table[output]{
	kindName: "output",
	doc:      "A value that `apply` and `output` print. It can refer to the planner's decisions about instances.",
	single:   true,
	fields: []field[output]{
		addressOnly(newField("value", "any", func(a *arg, o *output) {})).
			mandatory().
			withDoc("what is shown; `instance.web[0].host.name`, `.state`, " +
				"`.uuid` and `.nic[0].fixed_ip` are known here"),
		textField("description", func(o *output) *string { return &o.description }).
			withDoc("description for readers of the spec"),
		boolField("sensitive", func(o *output) *bool { return &o.sensitive }).
			withDefaultDoc("false").withDoc("prints (sensitive) instead of the value; required for sensitive values"),
	},
}).build("output block")

var nicType = cty.Object(map[string]cty.Type{
	"name": cty.String, "network": networkType, "fixed_ip": cty.String, "mac": cty.String,
	"fixed_ipv6": cty.String, "extra_ips": cty.List(cty.String),
})

var instanceType = cty.Object(map[string]cty.Type{
	"address": cty.String, "name": cty.String, "state": cty.String, "uuid": cty.String, "host": hostType,
	"zone": zoneType, "flavor": flavorType, "image": imageType, "nic": cty.List(nicType),
	"metadata": cty.Map(cty.String),
})

// declareOutputs decodes the output blocks of the spec's own folder and resolves their references.
func (ev *evaluator) declareOutputs(blocks []*block) {
	ev.outputs = slices.DeleteFunc(ev.collectOutputs(blocks), func(o *output) bool { return !ev.decodeOutput(o) })
}

// collectOutputs returns the outputs without evaluating anything.
func (ev *evaluator) collectOutputs(blocks []*block) (all []*output) {
	seen := map[string]*block{}
	for _, b := range blocks {
		if old := seen[b.label]; old != nil {
			ev.errorf(b.def, "Duplicate output", "The output %q is at %s already.", b.label, fileLine(old.def))
			continue
		}
		seen[b.label] = b
		o := &output{name: b.label, rng: b.def, block: b, result: cty.DynamicVal}
		if item := b.content.attr(outputTable.sch, "value"); item != nil {
			o.value = *item
			o.value.refs = references(item.expr)
		}
		all = append(all, o)
	}
	return all
}

// decodeOutput decodes an output and resolves its references. It reports whether its value can be evaluated.
func (ev *evaluator) decodeOutput(o *output) bool {
	decodeOne(ev, o.block, outputTable, o)
	return o.value.expr != nil && ev.requireForOutput(o.value.refs)
}

// requireForOutput is require, with instances and the late outputs of modules allowed.
func (ev *evaluator) requireForOutput(refs []hcl.Traversal) bool {
	ok := true
	for _, t := range refs {
		switch t.RootName() {
		case "instance":
			ok = ev.requireInstance(t) && ok
		case spec.ModuleKind:
			ok = ev.requireModule(t, true) && ok
		default:
			ok = ev.requireOne(t, nil, nil) && ok
		}
	}
	return ok
}

// requireInstance checks that the instance that an output names is in the spec.
func (ev *evaluator) requireInstance(t hcl.Traversal) bool {
	if len(t) < 2 {
		return true
	}
	b, found := ev.findBlock(t, ev.kinds["instance"])
	if !found || b.failed || len(t) < 3 {
		return found
	}
	// In a small block the index is checked during evaluation instead, because a conditional or try may guard it.
	if idx, ok := t[2].(hcl.TraverseIndex); ok && b.repeat != once && b.size() > maxCheckedElements {
		_, found = ev.requireElement(b, idx.Key, t.SourceRange())
	}
	return found
}

// maxCheckedElements is the size of the largest instance block whose elements are built to check outputs before
// planning. A mistake usually affects all elements alike, and they are built again after apply.
const maxCheckedElements = 1000

// checkOutputs evaluates the outputs before planning, treating the planner's decisions as unknown. This finds a wrong
// name before the apply rather than after it. It records them in s.
func (ev *evaluator) checkOutputs(s *spec.Spec) {
	budget := ev.budget
	m := ev.newObjectBuilder(s, nil)
	m.undecided = true
	ev.walk(func(in *evaluator) {
		for _, o := range in.outputs {
			if in != ev {
				m.evalLate(in, o)
			} else if !ev.usesFailedInstances(o.value.refs) { // Otherwise the instance block has reported the error.
				a := o.arg(ev, m.bind(ev, o.value.refs))
				if v, ok := a.evaluate(); ok {
					if o.encode(a, v); !a.failed {
						s.Outputs = append(s.Outputs, ev.recordOutput(o, v))
					}
				}
			}
		}
	})
	if ev.budget >= 0 {
		ev.budget = budget
	}
}

func usesInstances(refs []hcl.Traversal) bool {
	return slices.ContainsFunc(refs, func(t hcl.Traversal) bool { return t.RootName() == "instance" })
}

// usesFailedInstances reports whether refs name an instance block that failed to decode. A bare "instance" names all
// blocks.
func (ev *evaluator) usesFailedInstances(refs []hcl.Traversal) bool {
	k := ev.kinds["instance"]
	for _, t := range refs {
		if t.RootName() != "instance" {
			continue
		}
		if label, ok := stepName(t, 1); ok {
			if b := k.byLabel[label]; b == nil || b.failed {
				return true
			}
			continue
		}
		if slices.ContainsFunc(k.list, func(b *block) bool { return b.failed }) {
			return true
		}
	}
	return false
}

// Outputs evaluates the folder's outputs. For an instance that is missing from decided, the decided attributes are
// null. Outputs isn't safe for concurrent use.
func (f *Folder) Outputs(decided map[spec.Address]Decided) ([]OutputValue, hcl.Diagnostics) {
	ev := f.ev
	kept, errors := ev.diags, ev.errors
	ev.diags = nil
	defer func() { ev.diags, ev.errors = kept, errors }()
	clear(ev.moduleMessages)
	m := ev.newObjectBuilder(f.Spec, decided)
	var out []OutputValue
	for _, o := range ev.outputs {
		if len(ev.unset) > 0 && ev.usesFailedInstances(o.value.refs) {
			continue
		}
		if v, ok := o.evaluate(o.arg(ev, m.bind(ev, o.value.refs))); ok {
			out = append(out, v)
		}
	}
	if len(ev.unset) > 0 && !ev.diags.HasErrors() {
		out = ev.withUnknownOutputs(out)
	}
	return out, ev.diags
}

func (o *output) evaluate(a *arg) (OutputValue, bool) {
	v, ok := a.evaluate()
	if !ok {
		return OutputValue{}, false
	}
	return o.encode(a, v)
}

// encode checks the output's value, and converts it if it is wholly known.
func (o *output) encode(a *arg, v cty.Value) (OutputValue, bool) {
	if v.ContainsMarked() && !o.sensitive {
		_, marks := v.UnmarkDeep()
		a.fail("Sensitive value", "%s is sensitive: the output needs sensitive = true.", markNames(marks))
		return OutputValue{}, false
	}
	v, _ = v.UnmarkDeep()
	if !v.IsWhollyKnown() {
		return OutputValue{}, false
	}
	raw, err := ctyjson.Marshal(v, v.Type())
	if err != nil {
		a.fail("Invalid output", "The value can't be written as JSON: %s.", err)
		return OutputValue{}, false
	}
	typ, _ := ctyjson.MarshalType(v.Type()) // A type without a notation is left out.
	return OutputValue{
		Name: o.name, Description: o.description, Sensitive: o.sensitive, JSON: raw, Source: sourceOf(o.rng), Type: typ,
	}, true
}

func (ev *evaluator) newObjectBuilder(s *spec.Spec, decided map[spec.Address]Decided) *objectBuilder {
	return &objectBuilder{
		ev: ev, spec: s, decided: decided, cache: map[spec.Address]cty.Value{},
		instances: map[*evaluator]cty.Value{}, late: map[*output]cty.Value{},
	}
}

// buildIndex indexes the spec, which only outputs about instances need.
func (m *objectBuilder) buildIndex() {
	m.index = spec.NewIndex(m.ev.withCatalog(m.spec))
	for _, d := range m.decided {
		if m.ev.tenant != "" && d.Host != "" && m.index.Hosts[d.Host] == nil {
			m.index.Hosts[d.Host] = privateHost(d.Host)
		}
	}
}

// privateHost returns a tenant's view of a host that isn't shared: its address and default name.
func privateHost(a spec.Address) *spec.Host {
	h := &spec.Host{Address: a, Name: a.Label(), Mode: spec.ModeActive}
	switch key, repeat := elementKey(a); repeat {
	case byKey:
		h.Name = key
	case byCount:
		h.Name += "-" + key
	}
	return h
}

// buildBlocks returns an object that holds the instance blocks of the folder or of a module's instance, by label.
func (m *objectBuilder) buildBlocks(in *evaluator) cty.Value {
	if m.index == nil {
		m.buildIndex()
	}
	blocks := map[string]cty.Value{}
	for _, b := range in.kinds["instance"].list {
		list, ok := b.elements.([]spec.Instance)
		if !ok {
			continue
		}
		if m.undecided && !m.complete && len(list) > maxCheckedElements {
			blocks[b.label] = cty.UnknownVal(
				map[repeatMode]cty.Type{byCount: cty.List(instanceType), byKey: cty.Map(instanceType)}[b.repeat])
			continue
		}
		switch b.repeat {
		case once:
			blocks[b.label] = m.buildInstance(&list[0])
		case byCount:
			vals := make([]cty.Value, len(list))
			for i := range list {
				vals[i] = m.buildInstance(&list[i])
			}
			blocks[b.label] = cty.ListValEmpty(instanceType)
			if len(vals) > 0 {
				blocks[b.label] = cty.ListVal(vals)
			}
		case byKey:
			vals := make(map[string]cty.Value, len(list))
			for i := range list {
				vals[b.keys[i]] = m.buildInstance(&list[i])
			}
			blocks[b.label] = cty.MapValEmpty(instanceType)
			if len(vals) > 0 {
				blocks[b.label] = cty.MapVal(vals)
			}
		}
	}
	return cty.ObjectVal(blocks)
}

// objectBuilder builds instance objects. It caches the objects of the blocks that they refer to.
type objectBuilder struct {
	ev      *evaluator
	spec    *spec.Spec
	index   *spec.Index
	decided map[spec.Address]Decided
	cache   map[spec.Address]cty.Value
	// undecided is set before planning. Missing decisions are then unknown rather than null.
	undecided bool
	complete  bool // even large blocks are built before planning

	instances map[*evaluator]cty.Value // the results of buildBlocks
	late      map[*output]cty.Value    // the values of modules' late outputs
}

// decidedString converts a decided string to a value. An empty string is unknown before planning and null afterwards.
func (m *objectBuilder) decidedString(s string) cty.Value {
	if s == "" && m.undecided {
		return cty.UnknownVal(cty.String)
	}
	return stringOrNull(s)
}

func cachedObject[T any](
	m *objectBuilder, addr spec.Address, in map[spec.Address]*T, typ cty.Type, make func(*evaluator, *T) cty.Value,
) cty.Value {
	if v, ok := m.cache[addr]; ok {
		return v
	}
	v := cty.NullVal(typ)
	if b := in[addr]; b != nil {
		v = make(m.ev, b)
		m.cache[addr] = v
	}
	return v
}

func (m *objectBuilder) buildInstance(i *spec.Instance) cty.Value {
	d := m.decided[i.Address]
	nics := make([]cty.Value, len(i.NICs))
	for n, nic := range withDecidedAddresses(i.NICs, d.NICs) {
		nics[n] = cty.ObjectVal(map[string]cty.Value{
			"name":       str(nic.Name),
			"fixed_ip":   m.decidedString(nic.FixedIP),
			"fixed_ipv6": m.decidedString(nic.FixedIPv6),
			"extra_ips":  stringList(nic.ExtraIPs),
			"mac":        m.decidedString(nic.MAC),
			"network":    cachedObject(m, nic.Network, m.index.Networks, networkType, networkValue),
		})
	}
	list := cty.ListValEmpty(nicType)
	if len(nics) > 0 {
		list = cty.ListVal(nics)
	}
	host := cty.UnknownVal(hostType)
	if !m.undecided {
		host = cachedObject(m, d.Host, m.index.Hosts, hostType, hostValue)
	}
	return cty.ObjectVal(map[string]cty.Value{
		"address":  str(i.Address),
		"name":     str(i.Name),
		"state":    m.decidedString(d.State),
		"uuid":     m.decidedString(d.UUID),
		"host":     host,
		"nic":      list,
		"metadata": stringMap(i.ShownMetadata()),
		"zone":     cachedObject(m, i.Zone, m.index.Zones, zoneType, zoneTable.value),
		"flavor":   cachedObject(m, i.Flavor, m.index.Flavors, flavorType, flavorValue),
		"image":    cachedObject(m, i.Image, m.index.Images, imageType, imageValue),
	})
}

// withDecidedAddresses returns the nic blocks with the names and addresses of the NICs that they stand for.
func withDecidedAddresses(blocks []spec.NIC, decided []DecidedNIC) []spec.NIC {
	have := make([]spec.NIC, len(decided))
	for n, d := range decided {
		if d.Name == "" && n < len(blocks) {
			d.Name, d.Network = blocks[n].Name, blocks[n].Network
		}
		have[n] = spec.NIC{Name: d.Name, Network: d.Network, MAC: d.MAC, FixedIP: d.FixedIP, FixedIPv6: d.FixedIPv6}
		have[n].VLAN, have[n].ExtraIPs = d.VLAN, strings.Fields(d.ExtraIPs)
	}
	from, _ := spec.PairNICs(blocks, have)
	nics := slices.Clone(blocks)
	for n, at := range from {
		if at >= 0 {
			nics[n].Name = have[at].Name
			nics[n].MAC, nics[n].FixedIP, nics[n].FixedIPv6 = have[at].MAC, have[at].FixedIP, have[at].FixedIPv6
		}
	}
	return nics
}
