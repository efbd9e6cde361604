package secrets

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestUndeclaredSecretsAreMasked(t *testing.T) {
	const harmless = "ssh_authorized_keys:\n  - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIabcdefgh ann\npackages: [nginx]"
	for _, text := range []string{
		"password: canary",
		"chpasswd:\n  list: |\n\n    root:canary",
		"tokens:\n- canary",
		"export API_KEY=canary",
		"echo root:canary | chpasswd",
		"db: postgres://app:canary@db/shop",
		"hash: $6$salt$canary",
		"content: canaryY2FuYXJ5Y2FuYXJ5Y2FuYXJ5",
		"-----BEGIN EC PRIVATE KEY-----\ncanary\n-----END EC PRIVATE KEY-----",
	} {
		got := strings.Join(maskLines(text+"\n"+harmless, spec.Secret{Public: spec.AllLines}), "\n")
		if strings.Contains(got, "canary") || !strings.HasSuffix(got, harmless) {
			t.Errorf("%q is shown as %q", text, got)
		}
	}
	if got := maskLines("canary", spec.Secret{}); got[0] != "(sensitive)" {
		t.Errorf("user data of an older record is shown as %q", got)
	}
}
