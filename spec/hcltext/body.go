package hcltext

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// item is an attribute with its value in HCL, or a nested block with its labels in name.
type item struct {
	name, value string
	body        []item
	from        reflect.Value // the field behind a regular attribute
}

func (it item) isBlock() bool { return it.value == "" }

// hidden lists the fields, by JSON name, that are in a block's header, are part of another attribute, or are derived.
var hidden = map[string]bool{
	"address": true, "name": true, "secret_url": true, "written": true, "digest": true, "shift": true, "parked": true,
	"ceph": true, "allocation_pool_last": true, "ipv6_allocation_pool_last": true, "recipient": true,
	spec.AdminPassKey: true,
}

// defaults holds the default values that aren't zero. An attribute that has its default is omitted.
var defaults = map[string]any{
	"shutdown_timeout": spec.DefaultShutdownTimeout, "trash_retention": spec.DefaultTrashRetention,
	"min_healthy_time": spec.DefaultMinHealthyTime,
}

// zeroMatters lists the fields, by Go name, whose zero value must be written.
var zeroMatters = map[string]bool{
	"ShutdownTimeout": true, "TrashRetention": true, "MinHealthyTime": true, "Window": true, "Destroy": true,
	"Rules": true, "Multiplier": true,
}

// bodyOf converts a struct of package spec. The JSON names of its fields are the language's, except for those that
// irregularItems handles, so a new attribute usually needs nothing here.
func bodyOf(block reflect.Value) (body []item) {
	for field, v := range block.Fields() {
		if field.Name == "Metadata" {
			if all, ok := metadataWithPassword(block); ok {
				v = all
			}
		}
		if v.IsZero() && !zeroMatters[field.Name] {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		value := v.Interface()
		if hidden[name] && block.Type() != reflect.TypeFor[hardware.DeviceSpec]() || value == defaults[name] {
			continue
		}
		if name == "more_fences" {
			name = "fence"
		} else if name == "file" && block.Type() == reflect.TypeFor[spec.Volume]() {
			name = "source"
		}
		if items, ok := irregularItems(block, name, value); ok {
			body = append(body, items...)
			continue
		}
		switch v = reflect.Indirect(v); {
		case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[spec.Secret]():
			body = append(body, item{name: name, body: bodyOf(v)})
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
			for _, nested := range v.Seq2() {
				body = append(body, item{name: name, body: bodyOf(nested)})
			}
		default:
			body = append(body, item{name: name, value: formatValue(v), from: v})
		}
	}
	return body
}

// irregularItems converts a field whose form in the language differs from that in package spec.
func irregularItems(block reflect.Value, name string, value any) (items []item, ok bool) {
	switch {
	case name == "shutdown_timeout_written":
		return []item{{name: "shutdown_timeout", value: formatValue(block.FieldByName("ShutdownTimeout"))}}, true
	case name == "no_auto_converge":
		return []item{{name: "auto_converge", value: "false"}}, true
	case name == "unencrypted":
		return []item{{name: "encrypt_with", value: "false"}}, true
	case name == "unverified":
		return []item{{name: "checksum", value: "false"}}, true
	case name == "locked" && value == "locked = true":
		return []item{{name: name, value: "true"}}, true
	case name == "path" && block.Type() == reflect.TypeFor[spec.Pool]():
		return poolLocation(block.Interface().(spec.Pool)), true
	case name == "ignore_changes" && len(value.([]string)) > 0:
		return []item{{name: name, value: enclose("[", value.([]string), "]")}}, true
	case strings.HasSuffix(name, "allocation_pool_first"):
		n := block.Interface().(spec.Network)
		pool := formatValue(reflect.ValueOf([]string{value.(string), n.SubnetOf(value.(string)).PoolLast}))
		return []item{{name: strings.TrimSuffix(name, "_first"), value: pool}}, true
	}
	switch v := value.(type) {
	case spec.Source:
	case spec.Sharing:
		items = []item{{name: "shared", value: strconv.FormatBool(v == spec.Shared)}}
	case spec.PortSecurity:
		items = []item{{name: name, value: strconv.FormatBool(v == spec.PortSecurityOn)}}
	case spec.Ratios:
		items = bodyOf(reflect.ValueOf(v))
		for i := range items {
			items[i].name += "_allocation_ratio"
		}
	case []spec.NIC:
		for i, n := range v {
			items = append(items, item{name: "nic", body: bodyOf(reflect.ValueOf(n))})
			if n.Name != "" && n.Name != "nic"+strconv.Itoa(i) {
				items[i].name += " " + Quote(n.Name)
			}
		}
	case []spec.SecurityRule:
		items = ruleBlocks(block.Interface().(spec.SecurityGroup).Address, v)
	case []spec.Filter:
		for _, f := range v {
			items = append(items, item{name: "filter " + Quote(f.Name), body: bodyOf(reflect.ValueOf(f))})
		}
	case []spec.Weigher:
		for _, w := range v {
			items = append(items, item{name: "weigher " + Quote(w.Name), body: bodyOf(reflect.ValueOf(w))})
		}
	case spec.Expr:
		items = []item{{name: name, value: cmp.Or(Expr(v), "null")}}
	case map[string]float64:
		for _, weigher := range slices.Sorted(maps.Keys(v)) {
			multiplier := item{name: "multiplier", value: fmt.Sprint(v[weigher])}
			items = append(items, item{name: "weigher " + Quote(weigher), body: []item{multiplier}})
		}
	default:
		return hardwareItems(name, value)
	}
	return items, true
}

// hardwareItems is irregularItems for devices, and the types of package hardware.
func hardwareItems(name string, value any) (items []item, ok bool) {
	switch v := value.(type) {
	case hardware.Config, hardware.Shape:
		items = bodyOf(reflect.ValueOf(v))
	case []spec.Device:
		for _, d := range v {
			items = append(items, item{name: name + " " + Quote(d.Name), body: bodyOf(reflect.ValueOf(d))})
		}
	case hardware.CPUSet:
		items = []item{{name: name, value: Quote(v.String())}}
	case []hardware.ReservedPages:
		for _, r := range v {
			items = append(items, item{name: name, body: []item{
				{name: "node", value: strconv.Itoa(r.Cell)},
				{name: "size", value: Quote(hardware.FormatPageSize(r.SizeKiB))},
				{name: "count", value: strconv.Itoa(r.Count)},
			}})
		}
	case []hardware.Alias:
		for _, a := range v {
			items = append(items, item{name: name + " " + Quote(a.Name), body: bodyOf(reflect.ValueOf(a))})
		}
	default:
		return nil, false
	}
	return items, true
}

// poolLocation returns what is written for the path of a pool.
func poolLocation(p spec.Pool) []item {
	switch spec.PoolTypeAt(p.Path) {
	case spec.PoolLogical:
		return []item{{name: "volume_group", value: Quote(strings.TrimPrefix(p.Path, "/dev/"))}}
	case spec.PoolRBD:
		body := []item{{name: "pool", value: Quote(strings.TrimPrefix(p.Path, spec.RBDPrefix))}}
		return []item{{name: "ceph", body: append(body, bodyOf(reflect.ValueOf(*cmp.Or(p.Ceph, &spec.Ceph{})))...)}}
	}
	return []item{{name: "path", value: formatText(p.Path)}}
}

func ruleBlocks(group spec.Address, rules []spec.SecurityRule) (blocks []item) {
	for _, r := range rules {
		var body []item
		if r.Protocol != "" {
			body = append(body, item{name: "protocol", value: Quote(r.Protocol)})
		}
		if r.LastPort > r.FirstPort {
			body = append(body, item{name: "ports", value: fmt.Sprintf(`["%d-%d"]`, r.FirstPort, r.LastPort)})
		} else if r.FirstPort > 0 {
			body = append(body, item{name: "ports", value: fmt.Sprintf("[%d]", r.FirstPort)})
		}
		typ, code := r.TypeAndCode()
		if typ != spec.AnyICMP {
			body = append(body, item{name: "icmp_type", value: strconv.Itoa(typ)})
		}
		if code != spec.AnyICMP {
			body = append(body, item{name: "icmp_code", value: strconv.Itoa(code)})
		}
		if r.Group != "" && r.Group == group {
			body = append(body, item{name: "self", value: "true"})
		} else if r.Group != "" {
			body = append(body, item{name: "security_groups", value: "[" + formatValue(reflect.ValueOf(r.Group)) + "]"})
		}
		if version := map[string]string{"0.0.0.0/0": "4", "::/0": "6"}[r.CIDR]; r.Group != "" && version != "" {
			body = append(body, item{name: "ip_version", value: version})
		} else if r.CIDR != "" {
			body = append(body, item{name: "cidr_blocks", value: "[" + Quote(r.CIDR) + "]"})
		}
		blocks = append(blocks, item{name: string(r.Direction), body: body})
	}
	if !slices.ContainsFunc(rules, func(r spec.SecurityRule) bool { return r.Direction == spec.Egress }) {
		// Without an egress block, a group would allow all outbound traffic.
		blocks = append(blocks, item{name: "egress", body: []item{{name: "cidr_blocks", value: "[]"}}})
	}
	return blocks
}

// formatValue writes a value as an expression. Secrets, and any kind that it doesn't know, become a placeholder.
func formatValue(v reflect.Value) string {
	switch value := v.Interface().(type) {
	case spec.Address:
		return strings.Map(printableOrSpace, string(value.Local()))
	case time.Duration:
		return Quote(strings.Replace(strings.Replace(value.String(), "m0s", "m", 1), "h0m", "h", 1))
	case spec.MiB:
		return Quote(value.Written())
	}
	var parts []string
	switch v.Kind() {
	case reflect.String:
		return formatText(v.String())
	case reflect.Bool, reflect.Int, reflect.Int64, reflect.Float64:
		return fmt.Sprint(v.Interface())
	case reflect.Slice:
		for _, e := range v.Seq2() {
			parts = append(parts, formatValue(e))
		}
		return enclose("[", parts, "]")
	case reflect.Map:
		for key, e := range v.Seq2() {
			parts = append(parts, formatText(key.String())+" = "+formatValue(concrete(e)))
		}
		slices.Sort(parts)
		return enclose("{ ", parts, " }")
	}
	return `"(sensitive)"`
}

func printableOrSpace(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return ' '
}

// formatText quotes a user's text. Revisions written by older versions have logins in their URLs.
func formatText(text string) string { return Quote(spec.WithoutLogins(text)) }

// Quote returns text as an HCL string on one line.
func Quote(text string) string {
	out := append(make([]byte, 0, len(text)+2), '"')
	for i, r := range text {
		switch {
		case r == '"' || r == '\\':
			out = append(out, '\\', byte(r))
		case r == '\n':
			out = append(out, `\n`...)
		case (r == '$' || r == '%') && strings.HasPrefix(text[i+1:], "{"):
			out = append(out, byte(r), byte(r))
		case unicode.IsPrint(r):
			out = append(out, string(r)...)
		case r > 0xffff:
			out = fmt.Appendf(out, `\U%08x`, r)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return string(append(out, '"'))
}
