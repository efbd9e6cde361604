package lang

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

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
		return keys[0], "", publicKeyProblem(keys[0])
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
	if slices.ContainsFunc(lines, func(l string) bool { return publicKeyProblem(l) != "" }) {
		return fmt.Sprintf("A public key is one line such as \"ssh-ed25519 AAAA... name\", and these are %d. "+
			"Was it wrapped when it was copied?", len(lines))
	}
	return fmt.Sprintf("These are %d keys, and a keypair has one. Write one here, and the others in user_data: "+
		"ssh_authorized_keys of a #cloud-config takes a list.", len(lines))
}

// minRSABits is the shortest RSA key that every current sshd accepts. OpenSSH itself requires 1024 bits, Red Hat's
// systems 2048.
const minRSABits = 2048

// publicKeyProblem explains why sshd would reject a line of authorized_keys, or returns "" if the line is usable.
func publicKeyProblem(line string) string {
	if strings.ContainsAny(line[:1], `"'`) && strings.ContainsAny(line[len(line)-1:], `"'`) {
		return "It stands in quotes, which sshd takes for a part of the key. Remove them from the text of the key."
	}
	if strings.HasPrefix(line, "ssh-dss ") {
		return "It is a DSA key, which OpenSSH has refused since 7.0. Make another one: ssh-keygen -t ed25519."
	}
	if words := strings.Fields(line); len(words) > 1 {
		content, _ := base64.StdEncoding.DecodeString(words[1]) // A damaged key is reported below.
		if key, err := ssh.ParsePublicKey(content); err == nil && key.Type() != words[0] {
			return fmt.Sprintf("It says that it is of type %s, and its content is of type %s. "+
				"Copy the whole line again.", words[0], key.Type())
		}
	}
	key, _, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
	if err != nil {
		return "It is cut off or damaged: what follows its type isn't a key. Copy the whole line again; " +
			"ssh-keygen -l -f FILE tells whether a file has a key."
	}
	if i := slices.IndexFunc(options, func(o string) bool { return !isKeyOption(o) }); i >= 0 {
		return fmt.Sprintf("It begins with %q, where the type of the key belongs. "+
			"ssh-keyscan and known_hosts have the names of hosts there: their keys are the hosts' own, "+
			"and nobody logs in with one. Write the .pub file of a person's key.", options[i])
	}
	if strings.HasSuffix(key.Type(), "-cert-v01@openssh.com") && !slices.Contains(options, "cert-authority") {
		return "It is a certificate. Write the public key itself, from the file without -cert in its name."
	}
	if public, ok := key.(ssh.CryptoPublicKey); ok {
		if r, ok := public.CryptoPublicKey().(*rsa.PublicKey); ok && r.N.BitLen() < minRSABits {
			return fmt.Sprintf("It is an RSA key of %d bits. Red Hat's systems refuse those under %d, "+
				"and OpenSSH those under 1024. Make another one: ssh-keygen -t ed25519.", r.N.BitLen(), minRSABits)
		}
	}
	return ""
}

// keyOptions lists the options that may precede a key in authorized_keys; see sshd(8).
var keyOptions = []string{
	"agent-forwarding", "cert-authority", "command", "environment", "expiry-time", "from", "no-agent-forwarding",
	"no-port-forwarding", "no-pty", "no-touch-required", "no-user-rc", "no-x11-forwarding", "permitlisten",
	"permitopen", "port-forwarding",
	"principals", "pty", "restrict", "tunnel", "user-rc", "verify-required", "x11-forwarding",
}

func isKeyOption(o string) bool {
	name, _, _ := strings.Cut(o, "=")
	return slices.Contains(keyOptions, strings.ToLower(name))
}
