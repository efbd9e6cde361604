package inventory

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// foldStack returns the name of a stack as a part of a group's name. It has no two underscores in a row, and none at
// its ends.
func foldStack(name string) string {
	return strings.Join(strings.Fields(replaceOthers(name, "", ' ')), "_")
}

// domainsOf returns the word that stands for each tenant other than own: its name. Ansible's groups can't tell team-a
// from team_a, nor ssh Shop from shop. Among such names, all but the one in lower case with dashes get a checksum.
func domainsOf(instances []wire.Instance, own string) map[string]string {
	plain := func(stack string) string { return strings.ReplaceAll(strings.ToLower(foldStack(stack)), "_", "-") }
	domains, alike := map[string]string{}, map[string]int{}
	for i := range instances {
		if stack := spec.Address(instances[i].Address).Tenant(); stack != own && stack != "" && domains[stack] == "" {
			domains[stack] = stack
			alike[plain(stack)]++
		}
	}
	for stack := range domains {
		if alike[plain(stack)] > 1 && stack != plain(stack) || plain(stack) == "" {
			sum := sha256.Sum256([]byte(stack))
			domains[stack] = fmt.Sprintf("%s-%x", stack, sum[:4])
		}
	}
	return domains
}

// reservedAliases mean something else to Ansible or ssh.
var reservedAliases = []string{"", "all", "ungrouped", "localhost"}

// aliasesOf returns the alias of each instance by its address. It is the name, followed by the beginning of the UUID
// if the name is reserved, is an IP address or isn't unique, and then by the domain of its stack. The guests without a
// domain choose first, so that no tenant changes their aliases. All instances take part, so that no filter does.
func aliasesOf(instances []wire.Instance, domains map[string]string) map[string]string {
	domainOf := func(in *wire.Instance) string { return domains[spec.Address(in.Address).Tenant()] }
	aliasOf := func(in *wire.Instance, suffix string) string {
		alias := strings.Trim(replaceOthers(in.Name, ".-_", '-')+suffix, "-.")
		if domain := domainOf(in); domain != "" {
			return cmp.Or(alias, "guest") + "." + domain
		}
		return alias
	}
	var own, others []*wire.Instance
	for i := range instances {
		if in := &instances[i]; in.UUID != "" && domainOf(in) == "" {
			own = append(own, in)
		} else if in.UUID != "" {
			others = append(others, in)
		}
	}
	aliases, uses := make(map[string]string, len(instances)), make(map[string]int, len(instances))
	for _, turn := range [][]*wire.Instance{own, others} {
		for _, in := range turn {
			uses[strings.ToLower(aliasOf(in, ""))]++
		}
		for _, in := range turn {
			alias := aliasOf(in, "")
			_, notIP := netip.ParseAddr(alias)
			if lower := strings.ToLower(alias); uses[lower] > 1 || slices.Contains(reservedAliases, lower) || notIP == nil {
				for _, n := range []int{8, len(in.UUID)} { // Another guest may be named like the short form.
					if alias = aliasOf(in, "-"+in.UUID[:min(n, len(in.UUID))]); uses[strings.ToLower(alias)] == 0 {
						break
					}
				}
			}
			aliases[in.Address] = alias
		}
	}
	return aliases
}
