package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
)

func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func mustRead(t *testing.T, format string, args ...any) *Config {
	t.Helper()
	c, said := readText(t, fmt.Sprintf(format, args...))
	if len(said) > 0 {
		t.Fatal(said)
	}
	return c
}

// TestTextOfBlockNeverChanges: another text for the same block would look like an edit on every upgraded member.
func TestTextOfBlockNeverChanges(t *testing.T) {
	const password = "e\u0301 ${x}" // HCL would normalize the one and evaluate the other.
	c := mustRead(t, `notify "ops" { # for the night
  mail {
    to            = ["a@example.org",   "b@example.org"]
    username      = "np"
    password_file = %q
    server        = "mail.example.org:587"
    from          = "np@example.org"
  }
  timeout = "5s"
}`, fileWith(t, password+"\n"))
	want := Block{Summary: "mail through mail.example.org:587", Text: `notify "ops" {
timeout = "5s"
mail {
from = "np@example.org"
password_file = "base64:ZcyBICR7eH0="
server = "mail.example.org:587"
to = ["a@example.org", "b@example.org"]
username = "np"
}
}
`}
	if got := c.FleetBlocks()["notify.ops"]; got != want {
		t.Fatalf("got %+v", got)
	}
	back, err := new(Config).ReadBlock(want.Text)
	if err != nil || back.Notify[0].Transport.(*notify.Mail).Password != password {
		t.Errorf("read back as %+v, %v", back, err)
	}
}

func TestSummariesHaveNoSecrets(t *testing.T) {
	c := mustRead(t, `repository { url = "https://ci:hunter2@git.example.org/fleet.git" }
notify "chat" {
  webhook { url = "https://hunter2.example.org/hunter2" }
}
oidc {
  issuer             = "https://id.example.org"
  client_id          = "np"
  client_secret_file = %q
  group "ops" { role = "admin" }
}`, fileWith(t, "hunter2"))
	for name, b := range c.FleetBlocks() {
		if _, err := c.ReadBlock(b.Text); err != nil || b.Summary == "" || strings.Contains(b.Summary, "hunter2") {
			t.Errorf("%s: %q, %v", name, b.Summary, err)
		}
	}
}

func TestSignersTravelByContentUnlessLarge(t *testing.T) {
	signers := fileWith(t, "")
	c := mustRead(t, "repository {\nurl = \"fleet.git\"\nallowed_signers = %q\n}", signers)
	for content, isPath := range map[string]bool{"": false, "ann key\n": false, strings.Repeat("k", 20_000): true} {
		if err := os.WriteFile(signers, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		back, err := new(Config).ReadBlock(c.FleetBlocks()[RepositoryBlock].Text)
		if err != nil {
			t.Fatal(err)
		}
		repo := back.Repository
		if repo.URL() != c.Repository.URL() || isPath != (repo.AllowedSigners == signers) ||
			!isPath && (repo.Signers == nil || string(*repo.Signers) != content) {
			t.Errorf("%.10q is read back as %#v", content, repo)
		}
	}
}

func TestProgramsAndSecretFilesStayLocal(t *testing.T) {
	program, _ := os.Executable()
	text := fmt.Sprintf("notify \"page\" {\ncommand { program = %q }\n}\n", program)
	c := mustRead(t, "%sarchive { dir = \"a\" }", text)
	if got := c.FleetBlocks()["notify.page"].Text; got != CommandText {
		t.Errorf("a command travels as %q", got)
	}
	if got := c.NotShared(); !slices.Equal(got, []string{"notify.page"}) {
		t.Errorf("a new member lacks %q", got)
	}
	named := fmt.Sprintf("notify \"a\" {\nwebhook { url_file = %q }\n}\n", fileWith(t, "https://example.org"))
	for _, text := range []string{text, named} {
		if _, err := c.ReadBlock(text); err == nil || !strings.Contains(err.Error(), "a server's own file") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
