package spec

import (
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// minRSABits is the shortest RSA key that every current sshd accepts. OpenSSH itself requires 1024 bits, Red Hat's
// systems 2048.
const minRSABits = 2048

// PublicKeyProblem explains why sshd would reject a line of authorized_keys, or returns "" if the line is usable.
func PublicKeyProblem(line string) string {
	if line = strings.TrimSpace(line); line != "" && strings.ContainsAny(line[:1], `"'`) &&
		strings.ContainsAny(line[len(line)-1:], `"'`) {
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
