package lang

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/spec"
)

const goodKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB/st0jfhbVU+O8d8f7Q9ZgaF5DEdgoISdGRq3Fj9MPd me@laptop"

func rsaKey(t *testing.T, bits int) string {
	t.Helper()
	t.Setenv("GODEBUG", "rsa1024min=0")
	key, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		t.Fatal(err)
	}
	public, err := ssh.NewPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public)))
}

func TestPublicKeys(t *testing.T) {
	blob := strings.Fields(goodKey)[1]
	write := func(key string) string { return "keypair \"k\" {\n public_key = <<-EOT\n" + key + "\nEOT\n}" }
	checkCases(t, write, []valueCase{
		{goodKey, ""},
		{"# my laptop\n\n" + goodKey, ""},
		{`restrict,command="/bin/true" ` + goodKey, ""},
		{rsaKey(t, 3072), ""},
		{rsaKey(t, 1024), "warning 1024 bits"},
		{goodKey[:40], "warning cut off"},
		{"ssh-ed25519 " + blob[:len(blob)-4], "warning cut off"},
		{`"` + goodKey + `"`, "warning quotes"},
		{"kvm1 " + goodKey, "warning ssh-keyscan"},
		{"[kvm1]:2222 " + goodKey, "warning ssh-keyscan"},
		{"ssh-rsa " + blob + " me", "warning of type ssh-rsa, and its content is of type ssh-ed25519"},
		{"ssh-dss AAAAB3NzaC1kc3MAAACBAP me", "warning DSA"},
		{goodKey + "\n" + goodKey, "error 2 keys"},
		{goodKey[:50] + "\n" + goodKey[50:], "error wrapped"},
		{blob, "error one line"},
		{"-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl\n-----END OPENSSH PRIVATE KEY-----", "error private"},
		{"PuTTY-User-Key-File-3: ssh-ed25519\nEncryption: none", "error private"},
		{"---- BEGIN SSH2 PUBLIC KEY ----\nAAAA\n---- END SSH2 PUBLIC KEY ----", "error ssh-keygen -i -f"},
		{"-----BEGIN PUBLIC KEY-----\nMIIB\n-----END PUBLIC KEY-----", "error PKCS8"},
	})
}

// TestKeysAsOpenSSHHasThem checks that ssh-keygen, if installed, can read every key that is accepted without a
// diagnostic.
func TestKeysAsOpenSSHHasThem(t *testing.T) {
	tooltest.Need(t, "ssh-keygen")
	public, _, _ := ed25519.GenerateKey(rand.Reader)
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	good := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
	for _, line := range []string{
		good, good + " a comment", good[:len(good)-8], "ssh-rsa " + strings.Fields(good)[1], `"` + good + `"`,
	} {
		file := filepath.Join(t.TempDir(), "key.pub")
		if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		reads := exec.CommandContext(t.Context(), "ssh-keygen", "-l", "-f", file).Run() == nil
		if reads != (spec.PublicKeyProblem(line) == "") {
			t.Errorf("ssh-keygen reads it: %t; we say %q of %s", reads, spec.PublicKeyProblem(line), line)
		}
	}
}
