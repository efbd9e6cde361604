package lang

import (
	"strings"
	"testing"
)

func TestSourceOfAnUpload(t *testing.T) {
	folder := func(digest string) map[string]string {
		return map[string]string{"main.np.hcl": `image "a" { source = "upload:` + digest + `" }`}
	}
	digest := "sha256:" + strings.Repeat("0f", 32)
	if image := mustLoad(t, folder(digest), Options{}).Spec.Images[0]; !image.IsUpload() || image.Content() != digest {
		t.Errorf("got %+v", image)
	}
	for _, wrong := range []string{digest + "0", "sha256:" + strings.Repeat("./", 32), "sha512:00"} {
		f, diags := load(t, folder(wrong), Options{})
		if !strings.Contains(diagnosticsText(f, diags), "64 hex digits") {
			t.Errorf("%s: %v", wrong, diags)
		}
	}
}
