package specdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/internal/server/api"
)

func uploadOf(files map[string]string) api.Upload {
	return api.Upload{Files: files, MemoryMiB: 256, Admit: func(*wire.Spec) error { return nil }}
}

// An upload sees its own files, but neither a file beside it nor the server's environment. All of that is reported at
// once, without the server's paths, and nothing stays on disk.
func TestUploadIsConfined(t *testing.T) {
	scratch := fixture.MakeFolder(t, map[string]string{"key": "the server's secret"})
	t.Setenv("NOVAPLAN_VAR_given", "the server's secret")
	t.Setenv("HOME", scratch)
	refused := []string{
		`file("../key")`, fmt.Sprintf("file(%q)", filepath.Join(scratch, "key")), `file("~/key")`, `file("missing")`,
		`filesha256("sub/../../key")`, `fileexists("../key")`, `templatefile("../key", {})`,
		`templatefile("sub/reads.tpl", {})`, `fileset("..", "*")`, `fileset(".", "../*")`,
	}
	files := map[string]string{
		"sub/reads.tpl": `${file("../key")}`, "env.np.hcl": `variable "given" {}`,
		"own.np.hcl": `locals { own = [file("sub/reads.tpl"), fileset("sub", "*")] }`,
	}
	for i, expression := range refused {
		files["reads.np.hcl"] += fmt.Sprintf("locals { a%d = %s }\n", i, expression)
	}
	result, s, err := EvaluateUpload(t.Context(), scratch, "", uploadOf(files))
	if err != nil || s != nil {
		t.Fatal(s, err)
	}
	at := map[string]bool{}
	for _, d := range result.WireDiagnostics() {
		at[fmt.Sprintf("%s:%d", d.File, d.Line)] = true
		if text := d.String(); d.File == "own.np.hcl" || strings.Contains(text, "server's secret") ||
			d.Line != 2 && strings.Contains(text, scratch) {
			t.Errorf("unexpected: %s", text)
		}
	}
	for i, expression := range refused {
		if !at[fmt.Sprintf("reads.np.hcl:%d", i+1)] {
			t.Errorf("%s was evaluated", expression)
		}
	}
	if left, _ := os.ReadDir(scratch); !at["env.np.hcl:1"] || len(left) != 1 || len(result.Reads) > 0 {
		t.Errorf("diagnostics at %v, files %v, digests of %v", at, left, result.Reads)
	}
}

func TestUploadStaysInItsFolder(t *testing.T) {
	scratch := t.TempDir()
	_, _, err := EvaluateUpload(t.Context(), scratch, "", uploadOf(map[string]string{"../a": ""}))
	if left, _ := os.ReadDir(scratch); err == nil || len(left) > 0 {
		t.Errorf("%v was written: %v", left, err)
	}
}

func TestUploadIsLimited(t *testing.T) {
	u := uploadOf(map[string]string{"a.np.hcl": fixture.SmallFleet + `
instance "many" {
  count  = 1000000
  flavor = flavor.small
  image  = image.debian
}`})
	u.MemoryMiB = 128
	result, s, err := EvaluateUpload(t.Context(), t.TempDir(), "", u)
	if err != nil || s != nil || !strings.Contains(fmt.Sprint(result.WireDiagnostics()), "128 MiB of memory") {
		t.Errorf("%v, %v", result.WireDiagnostics(), err)
	}
	u = uploadOf(map[string]string{"a.np.hcl": fixture.SmallFleet})
	full := errors.New("no room")
	u.Admit = func(*wire.Spec) error { return full }
	if _, s, err = EvaluateUpload(t.Context(), t.TempDir(), "", u); s != nil || !errors.Is(err, full) {
		t.Errorf("a result that wasn't admitted: %v", err)
	}
}
