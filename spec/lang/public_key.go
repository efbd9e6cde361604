package lang

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// publicKey returns the one key in s, without the comments and blank lines of an authorized_keys file. It refuses text
// that isn't a public key. It warns of a key that sshd would reject, because the guest would be inaccessible.
func (a *arg) publicKey(s string) string {
	if _, err := x509.ParseCertificate((&spec.Keypair{PublicKey: s}).Certificate()); err == nil {
		a.warn("This key is not for SSH", "It is an X.509 certificate. cloudbase-init sets up WinRM with it, "+
			"if the config drive is of type %s.", spec.ConfigDrive2)
		return strings.Join(strings.Fields(s), " ")
	}
	key, refusal, warning := ReadPublicKey(s)
	switch {
	case refusal == isPrivateKey: // The usual message would quote the value.
		a.failed = true
		a.ev.errorf(a.rng, "Invalid value for public_key", isPrivateKey)
	case refusal != "":
		a.invalid("%s", refusal)
	case warning != "":
		a.warn("Nobody can log in with this key", "%s", warning)
	}
	return key
}

const isPrivateKey = "This is a private key. Write the public one, from the file that ends in .pub."

// ReadPublicKey returns the one key in the text of an authorized_keys file. If there is none, refusal says why, and key
// is the text itself. warning says why sshd may reject the key. Both are whole sentences.
func ReadPublicKey(text string) (key, refusal, warning string) {
	keys := keyLines(text)
	switch {
	case strings.Contains(text, "PRIVATE KEY"), strings.HasPrefix(text, "PuTTY-User-Key-File"):
		refusal = isPrivateKey
	case strings.Contains(text, "BEGIN SSH2 PUBLIC KEY"):
		refusal = "This is a public key in PuTTY's format. Convert it with ssh-keygen -i -f FILE, " +
			"or copy the line that PuTTYgen shows for authorized_keys."
	case strings.Contains(text, "BEGIN PUBLIC KEY"), strings.Contains(text, "BEGIN RSA PUBLIC KEY"):
		refusal = "This is a public key in PEM format. Convert it with ssh-keygen -i -m PKCS8 -f FILE."
	case len(keys) > 1:
		refusal = multipleKeysMessage(keys)
	case len(keys) == 0 || len(strings.Fields(keys[0])) < 2:
		refusal = "A public key is one line such as \"ssh-ed25519 AAAA... name\"."
	default:
		return keys[0], "", spec.PublicKeyProblem(keys[0])
	}
	return text, refusal, ""
}

// keyLines are the lines of an authorized_keys file that hold a key.
func keyLines(s string) []string {
	var keys []string
	for line := range strings.Lines(s) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			keys = append(keys, line)
		}
	}
	return keys
}

func multipleKeysMessage(lines []string) string {
	if slices.ContainsFunc(lines, func(l string) bool { return spec.PublicKeyProblem(l) != "" }) {
		return fmt.Sprintf("A public key is one line such as \"ssh-ed25519 AAAA... name\", and these are %d. "+
			"Was it wrapped when it was copied?", len(lines))
	}
	return fmt.Sprintf("These are %d keys, and a keypair has one. Write one here, and the others in user_data: "+
		"ssh_authorized_keys of a #cloud-config takes a list.", len(lines))
}
