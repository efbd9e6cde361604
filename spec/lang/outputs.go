package lang

import (
	"encoding/json"
	"slices"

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
	// Name and Network help to find the NIC's block. Without them, its position does.
	Name    string
	Network spec.Address
}

// OutputValue is an evaluated output.
type OutputValue struct {
	Name        string
	Description string
	Sensitive   bool
	JSON        json.RawMessage // the value; set for sensitive outputs too
	Source      spec.Source
}

type output struct {
	name        string
	description string
	sensitive   bool
	value       attrItem
	rng         hcl.Range
}

var outputTable = (&table[output]{
	kindName: "output",
	doc:      "A value printed after an apply. It can refer to the planner's decisions about instances.",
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

// declareOutputs decodes the output blocks and resolves their references.
func (ev *evaluator) declareOutputs(blocks []*block) {
	seen := map[string]*block{}
	for _, b := range blocks {
		if old := seen[b.label]; old != nil {
			ev.errorf(b.def, "Duplicate output", "The output %q is at %s already.", b.label, fileLine(old.def))
			continue
		}
		seen[b.label] = b
		o := &output{name: b.label, rng: b.def}
		decodeOne(ev, b, outputTable, o)
		item := b.content.attr(outputTable.sch, "value")
		if item == nil {
			continue
		}
		o.value = *item
		o.value.refs = references(item.expr)
		if ev.requireForOutput(o.value.refs) {
			ev.outputs = append(ev.outputs, o)
		}
	}
}

// requireForOutput is require, with instances allowed.
func (ev *evaluator) requireForOutput(refs []hcl.Traversal) bool {
	ok := true
	for _, t := range refs {
		if t.RootName() == "instance" {
			ok = ev.requireInstance(t) && ok
			continue
		}
		ok = ev.requireOne(t, nil, nil) && ok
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
// name before the apply rather than after it.
func (ev *evaluator) checkOutputs(s *spec.Spec) {
	budget := ev.budget
	var instances cty.Value
	for _, o := range ev.outputs {
		ctx := ev.context(o.value.refs).NewChild()
		ctx.Variables = map[string]cty.Value{}
		if usesInstances(o.value.refs) {
			if ev.usesFailedInstances(o.value.refs) {
				continue // The instance block has reported the error.
			}
			if instances == cty.NilVal {
				m := objectBuilder{
					ev: ev, index: spec.NewIndex(ev.withCatalog(s)), cache: map[spec.Address]cty.Value{},
					undecided: true,
				}
				instances = m.buildBlocks()
			}
			ctx.Variables["instance"] = instances
		}
		a := arg{ev: ev, expr: o.value.expr, rng: o.value.rng, name: "output." + o.name, refs: o.value.refs, ctx: ctx}
		o.evaluate(&a)
	}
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
	instances := map[string]cty.Value{}
	var out []OutputValue
	for _, o := range ev.outputs {
		if len(instances) == 0 && usesInstances(o.value.refs) {
			instances["instance"] = f.instancesValue(decided)
		}
		ctx := ev.context(o.value.refs).NewChild()
		ctx.Variables = instances
		a := arg{ev: ev, expr: o.value.expr, rng: o.value.rng, name: "output." + o.name, refs: o.value.refs, ctx: ctx}
		if v, ok := o.evaluate(&a); ok {
			out = append(out, v)
		}
	}
	return out, ev.diags
}

func (o *output) evaluate(a *arg) (OutputValue, bool) {
	v, ok := a.evaluate()
	if !ok {
		return OutputValue{}, false
	}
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
	return OutputValue{
		Name: o.name, Description: o.description, Sensitive: o.sensitive, JSON: raw, Source: sourceOf(o.rng),
	}, true
}

// instancesValue returns the value of the root name "instance" in outputs.
func (f *Folder) instancesValue(decided map[spec.Address]Decided) cty.Value {
	index := spec.NewIndex(f.ev.withCatalog(f.Spec))
	for _, d := range decided {
		if f.ev.tenant != "" && d.Host != "" && index.Hosts[d.Host] == nil {
			index.Hosts[d.Host] = privateHost(d.Host)
		}
	}
	m := objectBuilder{ev: f.ev, index: index, decided: decided, cache: map[spec.Address]cty.Value{}}
	return m.buildBlocks()
}

// privateHost returns what a tenant knows of a host that isn't shared: its address, and the default name for that.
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

// buildBlocks returns an object that holds the instance blocks by label.
func (m *objectBuilder) buildBlocks() cty.Value {
	blocks := map[string]cty.Value{}
	for _, b := range m.ev.kinds["instance"].list {
		list, ok := b.elements.([]spec.Instance)
		if !ok {
			continue
		}
		if m.undecided && len(list) > maxCheckedElements {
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
	index   *spec.Index
	decided map[spec.Address]Decided
	cache   map[spec.Address]cty.Value
	// undecided is set before planning. Missing decisions are then unknown rather than null.
	undecided bool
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
		"metadata": stringMap(i.Metadata),
		"zone":     cachedObject(m, i.Zone, m.index.Zones, zoneType, zoneTable.value),
		"flavor":   cachedObject(m, i.Flavor, m.index.Flavors, flavorType, flavorValue),
		"image":    cachedObject(m, i.Image, m.index.Images, imageType, imageValue),
	})
}

// withDecidedAddresses returns the nic blocks with the addresses of the NICs that they stand for.
func withDecidedAddresses(blocks []spec.NIC, decided []DecidedNIC) []spec.NIC {
	have := make([]spec.NIC, len(decided))
	for n, d := range decided {
		if d.Name == "" && n < len(blocks) {
			d.Name, d.Network = blocks[n].Name, blocks[n].Network
		}
		have[n] = spec.NIC{Name: d.Name, Network: d.Network, MAC: d.MAC, FixedIP: d.FixedIP, FixedIPv6: d.FixedIPv6}
	}
	from, _ := spec.PairNICs(blocks, have)
	nics := slices.Clone(blocks)
	for n, at := range from {
		if at >= 0 {
			nics[n].MAC, nics[n].FixedIP, nics[n].FixedIPv6 = have[at].MAC, have[at].FixedIP, have[at].FixedIPv6
		}
	}
	return nics
}
