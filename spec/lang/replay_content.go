package lang

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// An attribute or nested block is stored in the field that has its name in JSON, so a new one usually needs nothing in
// this file. The exceptions are in storedNames and storedForms.

// getter returns the value of an attribute, or the nested blocks of one type, from a struct of package spec.
type getter func(reflect.Value) reflect.Value

// layout has a getter for each attribute and nested block of a schema, or nil where none is known.
type layout struct{ fields, blocks []getter }

// storedNames has the paths of JSON names that differ from the name in the language.
var storedNames = map[string]string{
	"nic": "nics", "shared": "sharing", "cpu_allocation_ratio": "ratios.cpu", "ram_allocation_ratio": "ratios.ram",
	"disk_allocation_ratio": "ratios.disk",

	"cpu_dedicated_set": "hardware.cpu_dedicated_set", "cpu_shared_set": "hardware.cpu_shared_set",
	"reserved_huge_pages": "hardware.reserved_huge_pages", "device_spec": "hardware.device_spec",
	"numa_nodes": "shape.numa_nodes", "threads": "shape.threads", "huge_pages_2m": "shape.huge_pages_2m",
	"huge_pages_1g": "shape.huge_pages_1g",
}

// storedForms has the getters of attributes whose stored form differs from the written one, by type and name.
var storedForms = map[string]getter{
	"Instance.name": getWith(func(i *spec.Instance) any {
		if guestNameProblem(i.Name) != "" && i.Name == spec.GuestName(i.Address.DefaultName()) {
			return nil // A default name may be one that can't be written.
		}
		return &i.Name
	}),
	"Instance.vcpus": inDerivedFlavor, "Instance.ram": inDerivedFlavor, "Instance.disk": inDerivedFlavor,
	"Network.allocation_pool": getWith(func(n *spec.Network) any {
		return listUnlessEmpty(n.PoolFirst, n.PoolLast)
	}),
	"Network.ipv6_allocation_pool": getWith(func(n *spec.Network) any {
		return listUnlessEmpty(n.IPv6PoolFirst, n.IPv6PoolLast)
	}),
	"Pool.path": getWith(func(p *spec.Pool) any {
		return writtenIf(p.Path != "" && p.Traits().Files, p.Path)
	}),
	"Pool.volume_group": getWith(func(p *spec.Pool) any {
		return writtenIf(spec.PoolTypeAt(p.Path) == spec.PoolLogical, p.Path)
	}),
	"Volume.source":           getWith(func(v *spec.Volume) any { return v.Location }),
	"Spec.servers":            getWith(func(*spec.Spec) any { return nil }),   // Only the command line reads them.
	"Backup.enabled":          getWith(func(*spec.Backup) any { return nil }), // A disabled block isn't stored.
	"Pool.ceph":               getWith(func(p *spec.Pool) any { return writtenCephOf(p) }),
	"Host.fence":              getWith(func(h *spec.Host) any { return writtenFences(h) }),
	"Migration.auto_converge": getWith(func(m *spec.Migration) any { return new(!m.NoAutoConverge) }),
	"NIC.connected":           getWith(func(n *spec.NIC) any { return writtenIf(n.Disconnected, false) }),
	"Volume.in_backups":       getWith(func(v *spec.Volume) any { return writtenIf(v.NotInBackups, false) }),
	"Volume.in_replicas":      getWith(func(v *spec.Volume) any { return writtenIf(v.NotInReplicas, false) }),
	"SecurityGroup.ingress":   getWith(func(g *spec.SecurityGroup) any { return rulesToward(g, spec.Ingress) }),
	"SecurityGroup.egress":    getWith(func(g *spec.SecurityGroup) any { return rulesToward(g, spec.Egress) }),
	"SecurityRule.cidr_blocks": getWith(func(r *spec.SecurityRule) any {
		return writtenIf(r.CIDR != "" && r.Group == "", []string{r.CIDR})
	}),
	"SecurityRule.ip_version": getWith(func(r *spec.SecurityRule) any {
		return writtenIf(r.CIDR != "" && r.Group != "", ipVersion(r.CIDR))
	}),
	"SecurityRule.security_groups": getWith(func(r *spec.SecurityRule) any { return listUnlessEmpty(string(r.Group)) }),
	"SecurityRule.self":            getWith(func(*spec.SecurityRule) any { return nil }), // It is among the groups.
	"SecurityRule.icmp_type": getWith(func(r *spec.SecurityRule) any {
		typ, _, _ := strings.Cut(r.ICMP, "/")
		return writtenIf(r.ICMP != "", typ)
	}),
	"SecurityRule.icmp_code": getWith(func(r *spec.SecurityRule) any {
		_, code, found := strings.Cut(r.ICMP, "/")
		return writtenIf(found, code)
	}),
	"SecurityRule.ports": getWith(func(r *spec.SecurityRule) any {
		return writtenIf(r.FirstPort != 0 || r.LastPort != 0, []string{fmt.Sprintf("%d-%d", r.FirstPort, r.LastPort)})
	}),
	"ReservedPages.size": getWith(func(r *hardware.ReservedPages) any { return hardware.FormatPageSize(r.SizeKiB) }),
	"Weigher.multiplier": getWith(func(w *spec.Weigher) any { return &w.Multiplier }),
	"Scheduler.weigher": getWith(func(s *spec.Scheduler) any {
		var all []spec.Weigher
		for _, name := range sortedKeys(s.Multipliers) {
			all = append(all, spec.Weigher{Name: name, Multiplier: s.Multipliers[name]})
		}
		return append(all, s.OwnWeighers...)
	}),
}

// inDerivedFlavor is the getter of the sizes that an instance writes itself, which are replayed with their flavor.
var inDerivedFlavor = getWith(func(*spec.Instance) any { return nil })

// getWith returns a getter for a T. A zero value counts as omitted, unless get returns a pointer to it.
func getWith[T any](get func(*T) any) getter {
	return func(v reflect.Value) reflect.Value { return reflect.ValueOf(get(v.Addr().Interface().(*T))) }
}

func writtenIf[T any](written bool, value T) *T {
	if !written {
		return nil
	}
	return &value
}

func listUnlessEmpty(texts ...string) []string {
	if cmp.Or(texts...) == "" {
		return nil
	}
	return texts
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// findGetter returns the getter of a name in t, or nil.
func findGetter(t reflect.Type, name string) getter {
	if get := storedForms[t.Name()+"."+name]; get != nil {
		return get
	}
	outer, inner, nested := strings.Cut(storedNames[name], ".")
	for i := range t.NumField() {
		switch stored := jsonName(t.Field(i)); {
		case stored == name, stored == outer && stored != "" && !nested:
			return func(v reflect.Value) reflect.Value { return v.Field(i) }
		case stored == outer && nested:
			get := findGetter(t.Field(i).Type, inner)
			return func(v reflect.Value) reflect.Value { return get(v.Field(i)) }
		}
	}
	if t == reflect.TypeFor[spec.Quota]() {
		return getWith(func(q *spec.Quota) any { return spec.Resource(name).Value(q.Limits[spec.Resource(name)]) })
	}
	return nil
}

func (r *replay) layoutOf(s *schema, t reflect.Type) *layout {
	l := r.layouts[s]
	if l == nil {
		l = &layout{}
		for _, f := range s.fields {
			l.fields = append(l.fields, findGetter(t, f.name))
		}
		for _, b := range s.blocks {
			l.blocks = append(l.blocks, findGetter(t, b.name))
		}
		r.layouts[s] = l
	}
	return l
}

// contentOf returns the body that sets the values of v. It omits those that previous, which may be invalid, has too.
func (ev *evaluator) contentOf(s *schema, v, previous reflect.Value, at hcl.Range) *content {
	ev.abortIfCancelled()
	c, l := &content{header: at}, ev.replay.layoutOf(s, v.Type())
	for i, get := range l.fields {
		if get == nil {
			continue
		}
		var expr hcl.Expression
		switch value := get(v); {
		case !value.IsValid() || value.IsZero():
			if s.fields[i].required {
				expr = literalAt(at, cty.NullVal(cty.String))
			}
		case !previous.IsValid() || !isIdentical(value, get(previous)):
			expr = ev.expressionOf(&s.fields[i], value, at)
		}
		if expr != nil {
			c.attrs = append(c.attrs, attrItem{field: i, expr: expr, rng: at})
		}
	}
	for i, get := range l.blocks {
		if get == nil {
			continue
		}
		switch value := get(v); {
		case value.IsZero(), previous.IsValid() && isIdentical(value, get(previous)):
		case value.Kind() == reflect.Slice:
			for n := range value.Len() {
				ev.addNestedContent(c, s, i, value.Index(n))
			}
		default:
			ev.addNestedContent(c, s, i, reflect.Indirect(value))
		}
	}
	return c
}

func (ev *evaluator) addNestedContent(c *content, s *schema, nested int, v reflect.Value) {
	info := &s.blocks[nested]
	it := blockItem{nested: nested, def: c.header, content: ev.contentOf(info.schema, v, reflect.Value{}, c.header)}
	if info.labelled {
		it.label = v.FieldByName("Name").String()
	}
	c.blocks = append(c.blocks, it)
}

// isIdentical reports whether two values are equal without a look into maps, slices and structs.
func isIdentical(a, b reflect.Value) bool {
	switch kind := a.Kind(); {
	case !b.IsValid(), kind == reflect.Struct:
		return false
	case kind == reflect.Map, kind == reflect.Slice:
		return a.Pointer() == b.Pointer() && a.Len() == b.Len()
	}
	return a.Equal(b)
}

func literalAt(at hcl.Range, v cty.Value) hcl.Expression {
	return &hclsyntax.LiteralValueExpr{Val: v, SrcRange: at}
}

// expressionOf returns the expression for a value of a field. It checks addresses of instances itself and returns nil
// for them, because their fields look for blocks in a folder.
func (ev *evaluator) expressionOf(f *fieldInfo, v reflect.Value, at hcl.Range) hcl.Expression {
	if f.deferred { // A constant of the right type stands in.
		typ, _, _ := strings.Cut(f.typ, " ")
		return literalAt(at, map[string]cty.Value{"bool": cty.True, "number": cty.Zero, "string": str("text")}[typ])
	}
	if !f.address {
		return literalAt(at, literalOf(f, v))
	}
	switch value := v.Interface().(type) {
	case spec.Address:
		ev.checkAddress(at, value, f.typ[strings.LastIndex(f.typ, " ")+1:]) // as in "address of a volume"
	case []spec.Address:
		a := arg{ev: ev, expr: literalAt(at, cty.NilVal), name: f.name}
		for _, to := range value {
			if a.replayedReference(to, "instance"); to == ev.replay.current && to == to.Block() {
				a.fail("Refers to itself", "%s names the block itself.", f.name)
			}
		}
	case []string:
		list := &hclsyntax.TupleConsExpr{SrcRange: at}
		for _, word := range value {
			list.Exprs = append(list.Exprs,
				&hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{hcl.TraverseRoot{Name: word}}})
		}
		return list
	}
	return nil
}

// sealingOverhead is how many bytes a sealed secret has beyond its text: the nonce and tag of XChaCha20-Poly1305.
const sealingOverhead = 24 + 16

// storedBools has the words that stand for the value of a bool attribute.
var storedBools = map[string]bool{
	string(spec.Shared): true, string(spec.Private): false,
	string(spec.PortSecurityOn): true, string(spec.PortSecurityOff): false,
}

// literalOf returns a stored value, or a part of one, as the field wants it written.
func literalOf(f *fieldInfo, v reflect.Value) cty.Value {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.String:
		if f.typ == "bool" && hasKey(storedBools, v.String()) {
			return cty.BoolVal(storedBools[v.String()])
		}
		return str(v.String())
	case v.Kind() == reflect.Bool:
		return cty.BoolVal(v.Bool())
	case v.CanInt() && strings.HasPrefix(f.typ, "size"):
		return str(fmt.Sprint(v.Int(), "MiB"))
	case v.CanInt() && f.typ == "duration":
		return str(time.Duration(v.Int()).String())
	case v.CanInt():
		return cty.NumberIntVal(v.Int())
	case v.Type() == reflect.TypeFor[hardware.CPUSet]():
		return str(fmt.Sprint(v))
	case v.Kind() == reflect.Slice:
		list := make([]cty.Value, v.Len())
		for i := range list {
			list[i] = literalOf(f, v.Index(i))
		}
		return cty.TupleVal(list)
	case v.Kind() == reflect.Map:
		entries := make(map[string]cty.Value, v.Len())
		for key, e := range v.Seq2() {
			entries[key.String()] = literalOf(f, e)
		}
		return cty.ObjectVal(entries)
	}
	if secret, ok := reflect.TypeAssert[spec.Secret](v); ok { // Only its length is known.
		plain, _ := secret.Plain()
		if size := max(len(plain), len(secret.Sealed)-sealingOverhead); size > spec.MaxUserData {
			return str(strings.Repeat(" ", size))
		}
		return str("")
	}
	return str(fmt.Sprint(v)) // This is for floats: cty has no NaN.
}

// findRespelled returns the name of a value that reading has changed. The language accepts several spellings of a MAC
// address, for example, but everything after it relies on the canonical one.
func findRespelled(given, read reflect.Value) (name string, found bool) {
	switch given.Kind() {
	case reflect.String:
		was, is := given.String(), read.String()
		return "", was != is && was != "" && is != "" && cty.NormalizeString(was) != is
	case reflect.Int:
		return "", given.Int() != read.Int() && read.Int() != 0
	case reflect.Pointer:
		if !given.IsNil() && !read.IsNil() {
			return findRespelled(given.Elem(), read.Elem())
		}
	case reflect.Slice:
		if read.Len() == 0 || isIdentical(given, read) || given.Type() == reflect.TypeFor[spec.Expr]() {
			break
		}
		found = given.Len() != read.Len()
		for i := 0; i < given.Len() && !found; i++ {
			name, found = findRespelled(given.Index(i), read.Index(i))
		}
	case reflect.Struct:
		if t := given.Type(); t == reflect.TypeFor[spec.Source]() || t == reflect.TypeFor[spec.Secret]() {
			break
		}
		for i := range given.NumField() {
			if name, found := findRespelled(given.Field(i), read.Field(i)); found {
				return cmp.Or(name, jsonName(given.Type().Field(i))), true
			}
		}
	}
	return name, found
}
