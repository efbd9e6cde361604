package lang

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestServersAndLoadAgree(t *testing.T) {
	for text, want := range map[string]string{
		`novaplan { servers = ["https://a:1", "http://localhost:2"] }`: "[https://a:1 http://localhost:2]",
		`{"novaplan": {"servers": ["https://a:1"]}}`:                   "[https://a:1]",
		"\ufeffnovaplan {\r\nservers /**/ = [\"https://a\"]\r\n}":      "[https://a]",
		"novaplan {}\nlocals { servers = [\"https://a\"] }":            "[]",
		"/*\nnovaplan {\nservers = [\"https://a\"]\n}\n*/":             "[]",
		"novaplan {\nservers = [\"https://a\"]\n}\nlocals {}":          "[https://a]",
		`novaplan { servers = "https://a" }`:                           "Write a list",
		`novaplan { servers = [] }`:                                    "Write a list",
		`novaplan { servers = [lower("https://a")] }`:                  "plain strings",
		`{"novaplan": {"servers": ["https://${lower(\"A\")}"]}}`:       "isn't the https address",
		`novaplan { servers = ["http://a:1"] }`:                        "isn't the https address",
		`novaplan { servers = ["https://a,https://b"] }`:               "isn't the https address",
	} {
		dir, name := t.TempDir(), "f"+SpecSuffix
		if text[0] == '{' {
			name = "f" + SpecJSONSuffix
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		servers, err := ServersIn(filepath.Join(dir, name))
		if got := fmt.Sprint(servers, err); !strings.Contains(got, want) || (err == nil) != (want[0] == '[') {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
		if _, diags := Load(t.Context(), dir, Options{}); diags.HasErrors() != (err != nil) {
			t.Errorf("%s: Servers says %v, and Load %v", text, err, diags)
		}
	}
}
