package lang

import "testing"

func TestOnlyTheLoginOfAURLMayBeSensitive(t *testing.T) {
	for source, refused := range map[string]bool{
		"https://ci:${var.secret}@example.org/os.qcow2":               false,
		"https://ci@example.org/${var.secret}/os.qcow2":               true,
		"https://ci:${var.secret}@example.org/${var.secret}/os.qcow2": true,
	} {
		text := "variable \"secret\" {\n default = \"x\"\n sensitive = true\n}\nimage \"a\" { source = \"" +
			source + "\" }\n"
		if _, diags := Load(t.Context(), equalBodiesFolder(t, "", text), Options{}); diags.HasErrors() != refused {
			t.Errorf("%s: %v, want refused: %t", source, diags, refused)
		}
	}
}
