package inventory

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Login is how the user reaches the guests by ssh. Its fields may be empty, and have passed Check.
type Login struct {
	User string
	Jump string // as for ssh -J
}

// Check refuses a login that could be more than one word of a configuration.
func (l Login) Check() error {
	for _, word := range []string{l.User, l.Jump} {
		if replaceOthers(word, "._-@:,[]", ' ') != word || strings.Contains(word, " ") || strings.HasPrefix(word, "-") {
			return fmt.Errorf("%q is no name of a user or host", word)
		}
	}
	return nil
}

// maxGroupName is the length beyond which a label is taken for data, and makes no group.
const maxGroupName = 100

// groupsOf returns the names of the groups of a guest. They are identifiers, as Ansible wants. The groups of another
// stack's guest begin with that stack's group and two underscores, which the name of no stack's group contains.
func groupsOf(g *Guest) (groups []string) {
	prefix := ""
	if g.domain != "" {
		groups = []string{"stack_" + foldStack(g.domain)}
		prefix = groups[0] + "__"
	} else if stack := g.Facts["stack"]; stack != "" {
		groups = []string{"stack_" + replaceOthers(stack, "", '_')}
	}
	add := func(kind, name string) {
		if name != "" && len(name) <= maxGroupName {
			groups = append(groups, prefix+replaceOthers(kind+"_"+name, "", '_'))
		}
	}
	for _, fact := range []string{"host", "zone", "state", "flavor", "image"} {
		add(fact, g.Facts[fact])
	}
	a := spec.Address(g.Facts["address"])
	add("instance", a.Keyless().DefaultName())
	for module := range a.Modules() {
		add("module", module.DefaultName())
	}
	for key, value := range g.Labels {
		add("label", key+"_"+value)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

func membersOfGroups(guests []Guest) map[string][]string {
	members := map[string][]string{}
	for i := range guests {
		for _, group := range groupsOf(&guests[i]) {
			members[group] = append(members[group], guests[i].Alias)
		}
	}
	return members
}

// isTemplate reports whether Ansible would run a text through Jinja.
func isTemplate(text string) bool {
	return slices.ContainsFunc([]string{"{{", "{%", "{#", "#jinja2:"}, func(s string) bool {
		return strings.Contains(text, s)
	})
}

// untemplated is a text that Ansible must take as it is.
type untemplated struct {
	Text string `json:"__ansible_unsafe"`
}

func ansibleText(text string) any {
	if isTemplate(text) {
		return untemplated{text}
	}
	return text
}

// HostVars returns the variables of a guest. Its labels stay in one map, where they can't be settings of Ansible.
func HostVars(g *Guest, login Login) map[string]any {
	labels := map[string]any{}
	for key, value := range g.Labels {
		// A key can't be marked as text in JSON, and one that begins like the mark would replace the whole map.
		if !isTemplate(key) && !strings.HasPrefix(key, "__ansible") {
			labels[key] = ansibleText(value)
		}
	}
	vars := map[string]any{"novaplan_labels": labels, "novaplan_ips": append([]string{}, g.IPs...)}
	for name, value := range g.Facts {
		vars["novaplan_"+name] = ansibleText(value)
	}
	if g.IP != "" {
		vars["ansible_host"] = g.IP
	}
	if login.User != "" {
		vars["ansible_user"] = login.User
	}
	if login.Jump != "" {
		vars["ansible_ssh_common_args"] = "-o ProxyJump=" + login.Jump
	}
	return vars
}

// Ansible returns the JSON document that Ansible expects of an inventory script's --list.
func Ansible(guests []Guest, login Login) map[string]any {
	all, vars := []string{}, map[string]any{}
	for i := range guests {
		all, vars[guests[i].Alias] = append(all, guests[i].Alias), HostVars(&guests[i], login)
	}
	doc := map[string]any{"_meta": map[string]any{"hostvars": vars}, "all": map[string]any{"hosts": all}}
	for group, members := range membersOfGroups(guests) {
		doc[group] = map[string]any{"hosts": members}
	}
	return doc
}

// AnsibleYAML returns a static inventory with the same content as Ansible.
func AnsibleYAML(guests []Guest, login Login) string {
	var b strings.Builder
	b.WriteString(header + "all:\n  hosts:" + emptyMapIf(len(guests) == 0) + "\n")
	for i := range guests {
		fmt.Fprintf(&b, "    %q:\n", guests[i].Alias)
		writeYAML(&b, "      ", HostVars(&guests[i], login))
	}
	members := membersOfGroups(guests)
	b.WriteString("  children:" + emptyMapIf(len(members) == 0) + "\n")
	for _, group := range slices.Sorted(maps.Keys(members)) {
		fmt.Fprintf(&b, "    %s:\n      hosts:\n", group)
		for _, alias := range members[group] {
			fmt.Fprintf(&b, "        %q:\n", alias)
		}
	}
	return b.String()
}

func emptyMapIf(empty bool) string {
	if empty {
		return " {}"
	}
	return ""
}

// writeYAML writes variables. It quotes every text, because Ansible's YAML has many words for numbers and booleans.
// Go's escapes are a subset of YAML's.
func writeYAML(b *strings.Builder, indent string, vars map[string]any) {
	const maxSimpleKey = 1000 // YAML wants a longer key to be announced.
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		key := strconv.Quote(name)
		if len(key) > maxSimpleKey {
			key = "? " + key + "\n" + indent
		}
		b.WriteString(indent + key + ":")
		switch v := vars[name].(type) {
		case string:
			fmt.Fprintf(b, " %q\n", v)
		case untemplated:
			fmt.Fprintf(b, " !unsafe %q\n", v.Text)
		case []string: // They are IP addresses, which have no spaces.
			fmt.Fprintf(b, " %s\n", strings.ReplaceAll(fmt.Sprintf("%q", v), " ", ", "))
		case map[string]any:
			b.WriteString(emptyMapIf(len(v) == 0) + "\n")
			writeYAML(b, indent+"  ", v)
		}
	}
}
