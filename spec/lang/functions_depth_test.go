package lang

import (
	"fmt"
	"strings"
	"testing"
)

func TestDecodersRefuseDeepTexts(t *testing.T) {
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	aliases := "a0: &a0 [1]\n"
	for i := range maxDataDepth {
		aliases += fmt.Sprintf("a%d: &a%[1]d [*a%d]\n", i+1, i)
	}
	for name, c := range map[string]struct {
		function, text string
		refused        bool
	}{
		"open lists":    {"yamldecode", strings.Repeat("[", 200_000), true},
		"open maps":     {"yamldecode", strings.Repeat("{", 200_000), true},
		"quoted ends":   {"yamldecode", strings.Repeat(`["]",`, 50_000), true},
		"dashes":        {"yamldecode", strings.Repeat("- ", 100_000), true},
		"keys":          {"yamldecode", strings.Repeat("? ", 5000), true},
		"aliases":       {"yamldecode", aliases, true},
		"closed lists":  {"yamldecode", nested(9000), true},
		"JSON":          {"jsondecode", nested(9000), true},
		"YAML at limit": {"yamldecode", nested(maxDataDepth), false},
		"JSON at limit": {"jsondecode", nested(maxDataDepth), false},
		"wide":          {"yamldecode", strings.Repeat("- ['[']\n", 6000), false},
	} {
		f, diags := load(t, map[string]string{
			"a.np.hcl": `output "n" { value = length(` + c.function + `(file("data"))) }`, "data": c.text,
		}, Options{})
		if got := diagnosticsText(f, diags); diags.HasErrors() != c.refused ||
			c.refused && !strings.Contains(got, "nested too deeply") {
			t.Errorf("%s: %.500s", name, got)
		}
	}
}
