// Package hcltext writes an evaluated spec as HCL for people to read. The text has values instead of the original
// expressions, and never has secrets. Begin at Write.
package hcltext

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// The expressions for the key of an element in a repeated block.
const (
	EachKey    = "each.key"
	CountIndex = "count.index"
)

// KeyOf returns EachKey or CountIndex, and the value that it has for an element, in HCL. Both are empty for the address
// of a block that isn't repeated.
func KeyOf(a spec.Address) (iterator, key string) {
	key = strings.TrimPrefix(string(a), string(a.Block()))
	if len(key) < len("[0]") {
		return "", ""
	}
	key = key[1 : len(key)-1]
	if text, err := strconv.Unquote(key); err == nil {
		return EachKey, Quote(text)
	}
	return CountIndex, key
}

// Write passes the text of s to emit, line by line. If only isn't empty, it selects one block or one element.
//
// A stack is written as its folder would have it, without prefixes. If s has several stacks, they follow each other,
// and a comment above each block names its stack.
func Write(s *spec.Spec, only spec.Address, emit func(line string)) {
	w := &writer{emit: emit}
	tenants := tenantsOf(s)
	if s.Tenant || len(tenants) == 1 {
		w.writeStack(s, only.In(s.TenantName()))
		return
	}
	if only != "" {
		tenants = []string{only.Tenant()}
	} else {
		w.emit("# These blocks belong to several stacks, each of which has a folder of its own.")
		w.begun = true
	}
	for _, tenant := range tenants {
		part := partOf(s, tenant)
		w.owner = "stack " + Quote(cmp.Or(part.Stack, spec.DefaultStack))
		w.writeStack(part, only)
	}
}

// tenantsOf returns "" for the host stack, and the names of the tenants in order.
func tenantsOf(s *spec.Spec) []string {
	names := map[string]bool{"": true}
	for head := range s.Heads() {
		names[head.Address.Tenant()] = true
	}
	for i := range s.Checks {
		names[s.Checks[i].Address.Tenant()] = true
	}
	for _, m := range s.Moved {
		names[m.From.Tenant()] = true
	}
	for _, r := range s.Removed {
		names[r.From.Tenant()] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// partOf returns the settings and blocks of one stack.
func partOf(whole *spec.Spec, tenant string) *spec.Spec {
	part := *whole
	if tenant != "" {
		part = spec.Spec{Fleet: whole.Fleet, Stack: tenant}
	}
	for field, list := range reflect.ValueOf(whole).Elem().Fields() {
		if list.Kind() != reflect.Slice || field.Name == "Quotas" {
			continue
		}
		own := reflect.Zero(list.Type())
		for _, block := range list.Seq2() {
			address := block.FieldByName("Address")
			if !address.IsValid() {
				address = block.FieldByName("From") // The block is a move or a removal.
			}
			if spec.Address(address.String()).Tenant() == tenant {
				own = reflect.Append(own, block)
			}
		}
		reflect.ValueOf(&part).Elem().FieldByIndex(field.Index).Set(own)
	}
	return &part
}

func (w *writer) writeStack(s *spec.Spec, only spec.Address) {
	if only == "" {
		settings := spec.Spec{Fleet: s.Fleet, Stack: s.Stack, RequiredVersion: s.RequiredVersion}
		w.writeUnlabelled("novaplan", reflect.ValueOf(settings))
		w.writeUnlabelled("scheduler", reflect.ValueOf(s.Scheduler))
		w.writeUnlabelled("migration", reflect.ValueOf(s.Migration))
		w.writeUnlabelled("fencing", reflect.ValueOf(s.Fencing))
		w.writeUnlabelled("backup", reflect.ValueOf(s.Backup))
	}
	for field, list := range reflect.ValueOf(s).Elem().Fields() {
		switch {
		case list.Kind() != reflect.Slice || list.Len() == 0 || field.Name == "Outputs":
		case field.Name == "Checks":
			w.writeChecks(s.Checks, only)
		case list.Index(0).FieldByName("Address").IsValid():
			w.writeKind(list, only)
		case only == "" && field.Name == "Quotas":
			w.writeQuotas(s.Quotas)
		case only == "":
			for _, block := range list.Seq2() {
				w.writeUnlabelled(strings.ToLower(field.Name), block)
			}
		}
	}
}

type writer struct {
	emit  func(string)
	begun bool
	owner string // names the stack that is being written, if there are several
}

// element is one instance of a block.
type element struct {
	spec.Head
	source spec.Source
	body   []item
}

func (w *writer) writeUnlabelled(kind string, v reflect.Value) {
	if body := bodyOf(v); len(body) > 0 {
		w.writeBlock("", item{name: kind, body: body})
	}
}

func (w *writer) writeQuotas(quotas []spec.Quota) {
	for _, q := range quotas {
		w.writeBlock(positionOf(q.Source), item{name: "quota " + Quote(q.Stack), body: quotaBody(&q)})
	}
}

func quotaBody(q *spec.Quota) (body []item) {
	add := func(name string, value any) {
		body = append(body, item{name: name, value: formatValue(reflect.ValueOf(value))})
	}
	for _, r := range slices.Concat(spec.Resources, spec.Terms) {
		if limit, set := q.Limits[r]; set {
			add(string(r), r.Value(limit))
		}
	}
	if len(q.Pools) > 0 {
		add("pools", q.Pools)
	}
	if len(q.PhysicalNetworks) > 0 {
		add("physical_networks", q.PhysicalNetworks)
	}
	var ranges []string
	for _, r := range q.VLANRanges {
		ranges = append(ranges, r.String())
	}
	if len(ranges) > 0 {
		add("network_vlan_ranges", ranges)
	}
	return body
}

func (w *writer) writeChecks(checks []spec.Check, only spec.Address) {
	for _, c := range checks {
		if only == "" || only.Covers(c.Address) {
			block := item{name: "check " + Quote(c.Address.Label()), body: checkBody(&c)}
			w.writeBlock(withModule(positionOf(c.Source), c.Address), block)
		}
	}
}

func checkBody(c *spec.Check) (body []item) {
	if c.Blocks {
		body = append(body, item{name: "on_failure", value: `"block"`})
	}
	for _, a := range c.Asserts {
		body = append(body, item{name: "assert", body: []item{
			{name: "condition", value: Expr(a.Condition)}, {name: "error_message", value: Expr(a.Message)},
		}})
	}
	return body
}

// withModule adds the module of a block to the comment above it, since the block's header doesn't show it.
func withModule(position string, a spec.Address) string {
	if module := a.Module(); module != "" {
		return strings.TrimSpace(position + " in " + strings.Map(printableOrSpace, string(module.Local())))
	}
	return position
}

func positionOf(source spec.Source) string {
	if source.File == "" {
		return ""
	}
	return fmt.Sprintf("%s:%d", strings.Trim(Quote(source.File), `"`), source.Line)
}

// writeKind writes the blocks of one kind. The elements of a block are adjacent in a spec.
func (w *writer) writeKind(list reflect.Value, only spec.Address) {
	var elements []element
	var current spec.Address
	for _, v := range list.Seq2() {
		head := v.Addr().Interface().(interface{ Head() spec.Head }).Head()
		block := head.Address.Block()
		if only != "" && !only.Covers(head.Address) {
			continue
		}
		if block != current {
			w.writeElements(elements, only)
			elements, current = elements[:0], block
		}
		elements = append(elements, element{head, v.FieldByName("Source").Interface().(spec.Source), bodyOf(v)})
	}
	w.writeElements(elements, only)
}

// writeElements writes the elements of a block as one repeated block or, if that isn't possible, one by one.
func (w *writer) writeElements(elements []element, only spec.Address) {
	if len(elements) == 0 {
		return
	}
	first := elements[0]
	if slices.ContainsFunc(elements, func(e element) bool { return e.Name != DefaultName(e.Address) }) {
		for i, e := range elements {
			elements[i].body = slices.Insert(e.body, 0, item{name: "name", value: formatText(e.Name)})
		}
	}
	header, position := first.Address.Kind()+" "+Quote(first.Address.Label()), positionOf(first.source)
	if first.Address == first.Address.Block() {
		w.writeBlock(withModule(position, first.Address), item{name: header, body: elements[0].body})
		return
	}
	if body, ok := repeatedBody(elements); ok && only != first.Address {
		w.writeBlock(withModule(position, first.Address), item{name: header, body: body})
		return
	}
	for _, e := range elements {
		w.writeBlock(strings.TrimSpace(position+" "+string(e.Address.Local())), item{name: header, body: e.body})
	}
}

// DefaultName returns the name that the language gives to a block without one.
func DefaultName(a spec.Address) string {
	iterator, key := KeyOf(a)
	key = strings.Trim(key, `"`)
	switch {
	case a.Module() != "":
		return a.DefaultName()
	case iterator == "":
		return a.Label()
	case iterator == EachKey && a.Kind() == "host":
		return key
	}
	return a.Label() + "-" + key
}

func (w *writer) writeBlock(comment string, block item) {
	if w.begun {
		w.emit("")
	}
	w.begun = true
	if w.owner != "" {
		comment = strings.TrimSuffix(w.owner+", "+comment, ", ")
	}
	if comment != "" {
		w.emit("# " + comment)
	}
	w.writeBody("", []item{block})
}

// writeBody writes the attributes, aligned, and then the nested blocks.
func (w *writer) writeBody(indent string, body []item) {
	width := 0
	for _, it := range body {
		if !it.isBlock() {
			width = max(width, len(it.name))
		}
	}
	for _, it := range body {
		if !it.isBlock() {
			for line := range strings.SplitSeq(fmt.Sprintf("%-*s = %s", width, it.name, it.value), "\n") {
				w.emit(indent + line)
			}
		}
	}
	for _, it := range body {
		switch {
		case !it.isBlock():
		case len(it.body) == 0:
			w.emit(indent + it.name + " {}")
		default:
			w.emit(indent + it.name + " {")
			w.writeBody(indent+"  ", it.body)
			w.emit(indent + "}")
		}
	}
}
