package lang

import (
	"os"
	"path/filepath"
	"testing"
)

func TestQcow2FileOfAnyNameNeedsNoFormat(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"a.raw": "QFI\xfb", "b.raw": "data", "f.np.hcl": `
image "a" { source = "a.raw" }
image "b" { source = "b.raw" }
image "c" {
  source = "a.raw"
  format = "raw"
}`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, diags := Load(t.Context(), dir, Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	for i, want := range []string{"qcow2", "raw", "raw"} {
		if image := f.Spec.Images[i]; image.Format != want {
			t.Errorf("%s is %s, want %s", image.Address, image.Format, want)
		}
	}
}
