package lang

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestGrowthIsLimited: a small spec that would expand to a huge value is rejected before allocation, with the limit's
// name.
func TestGrowthIsLimited(t *testing.T) {
	tier.Of(t, tier.CI)
	if testing.Short() {
		t.Skip("it only evaluates huge values")
	}
	double := func(first, next string) string {
		var b strings.Builder
		fmt.Fprintf(&b, "locals {\n  a0 = %s\n", first)
		for i := range 40 {
			fmt.Fprintf(&b, "  a%d = %s\n", i+1, strings.ReplaceAll(next, "@", fmt.Sprintf("local.a%d", i)))
		}
		return b.String() + "}\n"
	}
	var aliases strings.Builder
	aliases.WriteString("a0: &a0 [x,x,x,x,x,x,x,x,x]\n")
	for i := range 12 {
		fmt.Fprintf(&aliases, "a%d: &a%d [%s]\n",
			i+1, i+1, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d,", i), 9), ","))
	}
	for name, src := range map[string]string{
		"a list, doubled":       double("[1]", "concat(@, @)"),
		"a text, doubled":       double(`"xxxxxxxx"`, `"${@}${@}"`),
		"a text, a hundredfold": double(`"xxxxxxxx"`, `"`+strings.Repeat("${@}", 100)+`"`),
		"lists in lists":        double("[1]", "[@, @]") + "locals { f = flatten(local.a30) }\n",
		"lists in JSON":         double("[1]", "[@, @]") + "locals { f = jsonencode(local.a30) }\n",
		"joined":                `locals { f = join(join("", [for i in range(100000) : "x"]), range(1000000)) }`,
		"replaced": `locals { f = replace(join("", [for i in range(100000) : "x"]), ` +
			`"x", join("", [for i in range(100000) : "y"])) }`,
		"a pattern": `locals { f = replace(join("", [for i in range(100000) : "x"]), ` +
			`"/x/", join("", [for i in range(100000) : "y"])) }`,
		"indented":           `locals { f = indent(1000000, join("\n", range(100000))) }`,
		"aliases in YAML":    `locals { f = yamldecode(file("a.yaml")) }`,
		"an alias of itself": `locals { f = yamldecode("a: &a [*a, *a]") }`,
	} {
		t.Run(name, func(t *testing.T) {
			_, diags := load(t, map[string]string{"a.np.hcl": src, "a.yaml": aliases.String()}, Options{})
			if !diags.HasErrors() || !strings.Contains(diags.Error(), "limited to") {
				t.Errorf("%.400v", diags)
			}
		})
	}
	f := mustLoad(t, map[string]string{"a.np.hcl": `
locals { y = yamldecode("base: &b {ram: 1}\nweb: *b\nnote: 'a & b * c'") }
zone "z" { name = "${local.y.web.ram} ${local.y.note}" }
`}, Options{})
	if got := f.Spec.Zones[0].Name; got != "1 a & b * c" {
		t.Errorf("aliases of an ordinary document give %q", got)
	}
}
