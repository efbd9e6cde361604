package hcltext

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Edit is an attribute or nested block that differs between two versions of a block.
type Edit struct {
	Name     string // its path in the language, such as "backup.keep" or "metadata.owner"
	Old, New string // without quotes and secrets; "" if it isn't set
}

// implied holds, by path, the values of attributes that aren't written. Writing such a value is no edit.
var implied = map[string]string{
	"fleet": "default", "stack": spec.DefaultStack, "mode": "active", "state": "running", "type": "dir",
	"trash_retention": "24h", "image_retention": "24h", "macvtap_mode": "bridge",
	"on_host_loss": "wait", "max_server_per_host": "1",
	"config_drive.type": "nocloud", "config_drive.format": "vfat", "update.min_healthy_time": "10s",
	"native_tls": "auto", "on_timeout": "abort", "auto_converge": "true", "parallel_per_host": "2",
	"parallel_total": "8", "patience": "1m", "quiet_time": "2m", "on_failure": "warn", "fence.level": "1",
	"survive.on_failure": "warn", "ceph.replicas": "3", "priority": "0", "nic.port_security": "true",
	"backup.verify_budget": "200",
	"cache":                "default", // An unset value would be printed as "none", which is a cache mode.
}

// Diff compares two structs of package spec that have the same type, as the language writes them. Either may be nil.
// Addresses, names and positions of the blocks themselves aren't compared.
func Diff(old, now any) []Edit { return diffBodies("", comparedBody(old), comparedBody(now)) }

func comparedBody(block any) []item {
	switch b := block.(type) {
	case nil:
		return nil
	case *spec.Check:
		return checkBody(b)
	case *spec.BackupLimits:
		block = b.WithDefaults()
	case *spec.Quota:
		return quotaBody(b)
	}
	return bodyOf(reflect.Indirect(reflect.ValueOf(block)))
}

func diffBodies(prefix string, old, now []item) (edits []Edit) {
	var names []string
	byName := map[string][2][]item{}
	for side, body := range [][]item{old, now} {
		for _, it := range flatten(body) {
			both, known := byName[it.name]
			if !known {
				names = append(names, it.name)
			}
			both[side] = append(both[side], it)
			byName[it.name] = both
		}
	}
	for _, name := range names {
		edits = append(edits, diffItems(prefix+name, byName[name][0], byName[name][1])...)
	}
	return edits
}

// flatten gives an item of its own to each key of a map, and to each attribute of a block that only groups them. It
// appends the labels of blocks to their names.
func flatten(body []item) (flat []item) {
	nics := 0
	for _, it := range body {
		if kind, label, labelled := strings.Cut(it.name, " "); labelled {
			it.name = kind + "." + strings.Trim(label, `"`)
		} else if it.name == "nic" {
			it.name += ".nic" + strconv.Itoa(nics)
		}
		switch {
		case it.from.Kind() == reflect.Map:
			first := len(flat)
			for key, v := range it.from.Seq2() {
				v = concrete(v)
				flat = append(flat, item{name: it.name + "." + key.String(), value: formatValue(v), from: v})
			}
			slices.SortFunc(flat[first:], func(a, b item) int { return cmp.Compare(a.name, b.name) })
		case it.name == "lifecycle" || it.name == "config_drive":
			for _, inner := range it.body {
				inner.name = it.name + "." + inner.name
				flat = append(flat, inner)
			}
		case it.from.Kind() != reflect.Slice || it.from.Len() > 0:
			flat = append(flat, it)
		}
		if strings.HasPrefix(it.name, "nic.") {
			nics++
		}
	}
	return flat
}

// diffItems compares the items of one name. Repeated blocks are shown whole, and their order doesn't count.
func diffItems(path string, old, now []item) (edits []Edit) {
	isRule := path == string(spec.Ingress) || path == string(spec.Egress) // A part of a rule says too little.
	if len(old) == 1 && len(now) == 1 && old[0].isBlock() && !isRule {
		return diffBodies(path+".", old[0].body, now[0].body)
	}
	old, now = without(old, now), without(now, old)
	for i := range max(len(old), len(now)) {
		unset := implied[unlabelled(path)]
		if i < len(old) && old[i].from.Kind() == reflect.Bool || i < len(now) && now[i].from.Kind() == reflect.Bool {
			unset = "false"
		}
		e := Edit{Name: spec.WithoutLogins(path), Old: unset, New: unset}
		if i < len(old) {
			e.Old = old[i].display()
		}
		if i < len(now) {
			e.New = now[i].display()
		}
		if paired := i < min(len(old), len(now)); paired && isSealing(old[i], now[i]) {
			e.New += ", sealed"
		} else if paired && e.Old == e.New { // They differ in something that isn't shown.
			e.New += ", changed"
		}
		if e.Old != e.New {
			edits = append(edits, e)
		}
	}
	return edits
}

// unlabelled returns a path without the label of its nested block: "nic.model" for "nic.eth0.model".
func unlabelled(path string) string {
	if steps := strings.Split(path, "."); len(steps) == 3 {
		return steps[0] + "." + steps[2]
	}
	return path
}

// without returns the items that have no counterpart among the others.
func without(items, others []item) (rest []item) {
	counts := map[string]int{}
	for _, it := range others {
		counts[it.identity()]++
	}
	for _, it := range items {
		id := it.identity()
		counts[id]--
		if counts[id] < 0 {
			rest = append(rest, it)
		}
	}
	return rest
}

// identity returns a text that is equal for equal items. Unlike their values, it tells secrets and logins apart.
func (it item) identity() string {
	if it.isBlock() {
		var parts []string
		for _, inner := range flatten(it.body) {
			parts = append(parts, inner.name, inner.identity())
		}
		return fmt.Sprintf("%q", parts)
	}
	if it.from.Kind() == reflect.String {
		return it.from.String()
	}
	if it.from.IsValid() {
		switch v := it.from.Interface().(type) {
		case spec.Secret:
			plain, _ := v.Plain()
			return cmp.Or(string(v.HMAC), plain)
		case []string:
			if it.name != "dns" && it.name != "filters" { // The other lists are sets.
				return fmt.Sprintf("%q", slices.Sorted(slices.Values(v)))
			}
		case []spec.Address:
			return fmt.Sprint(slices.Sorted(slices.Values(v)))
		}
	}
	return it.value
}

// display returns the value for an Edit. Only a user's text can have several lines.
func (it item) display() string {
	if it.from.Kind() == reflect.String {
		return cmp.Or(spec.WithoutLogins(it.from.String()), `""`)
	}
	if text, err := strconv.Unquote(it.value); err == nil && text != "" {
		return text
	}
	return it.inline()
}

var lineJoiner = strings.NewReplacer("[\n  ", "[", ",\n]", "]", ",\n}", " }", "\n  ", " ")

// inline returns the value, or the body of a block, as HCL in one line.
func (it item) inline() string {
	if !it.isBlock() {
		return lineJoiner.Replace(it.value)
	}
	if len(it.body) == 0 {
		return "{}"
	}
	parts := make([]string, len(it.body))
	for i, inner := range it.body {
		parts[i] = inner.name + " = " + inner.inline()
	}
	return "{ " + strings.Join(parts, ", ") + " }"
}
