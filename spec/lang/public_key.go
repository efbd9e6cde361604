package lang

import (
	"crypto/rsa"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// publicKey returns the key of a text, without what an authorized_keys file has around one. It refuses what is none,
// and warns of a key with which nobody can log in: a guest would be built and shut for ever.
func (a *arg) publicKey(s string) string {
	keys := keyLines(s)
	switch {
	case strings.Contains(s, "PRIVATE KEY"), strings.HasPrefix(s, "PuTTY-User-Key-File"):
		a.failed = true
		a.ev.errorf(a.rng, "Invalid value for public_key",
			"This is a private key. Write the public one, from the file that ends in .pub.")
	case strings.Contains(s, "BEGIN SSH2 PUBLIC KEY"):
		a.invalid("This is a public key in PuTTY's format. Convert it with ssh-keygen -i -f FILE, " +
			"or copy the line that PuTTYgen shows for authorized_keys.")
	case strings.Contains(s, "BEGIN PUBLIC KEY"), strings.Contains(s, "BEGIN RSA PUBLIC KEY"):
		a.invalid("This is a public key in PEM format. Convert it with ssh-keygen -i -m PKCS8 -f FILE.")
	case len(keys) > 1:
		a.invalid("%s", severalKeys(keys))
	case len(keys) == 0 || len(strings.Fields(keys[0])) < 2:
		a.invalid("A public key is one line such as \"ssh-ed25519 AAAA... name\".")
	default:
		if why := uselessKey(keys[0]); why != "" {
			a.warn("Nobody can log in with this key", "%s", why)
		}
		return keys[0]
	}
	return s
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

func severalKeys(lines []string) string {
	if slices.ContainsFunc(lines, func(l string) bool { return uselessKey(l) != "" }) {
		return fmt.Sprintf("A public key is one line such as \"ssh-ed25519 AAAA... name\", and these are %d. "+
			"Was it wrapped when it was copied?", len(lines))
	}
	return fmt.Sprintf("These are %d keys, and a keypair has one. Write one here, and the others in user_data: "+
		"ssh_authorized_keys of a #cloud-config takes a list.", len(lines))
}

// leastRSA is the shortest RSA key, in bits, that every sshd of today takes: OpenSSH itself wants 1024, Red Hat's
// systems want this.
const leastRSA = 2048

// uselessKey says why sshd takes no login by a line of authorized_keys; "" when it would.
func uselessKey(line string) string {
	if strings.ContainsAny(line[:1], `"'`) && strings.ContainsAny(line[len(line)-1:], `"'`) {
		return "It stands in quotes, which sshd takes for a part of the key. Remove them from the text of the key."
	}
	if strings.HasPrefix(line, "ssh-dss ") {
		return "It is a DSA key, which OpenSSH has refused since 7.0. Make another one: ssh-keygen -t ed25519."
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
	if written := strings.Fields(line)[0]; len(options) == 0 && written != key.Type() {
		return fmt.Sprintf("It says that it is of type %s, and its content is of type %s. Copy the whole line again.",
			written, key.Type())
	}
	if strings.HasSuffix(key.Type(), "-cert-v01@openssh.com") && !slices.Contains(options, "cert-authority") {
		return "It is a certificate. Write the public key itself, from the file without -cert in its name."
	}
	if public, ok := key.(ssh.CryptoPublicKey); ok {
		if r, ok := public.CryptoPublicKey().(*rsa.PublicKey); ok && r.N.BitLen() < leastRSA {
			return fmt.Sprintf("It is an RSA key of %d bits. Red Hat's systems refuse those under %d, "+
				"and OpenSSH those under 1024. Make another one: ssh-keygen -t ed25519.", r.N.BitLen(), leastRSA)
		}
	}
	return ""
}

// keyOptions are what may stand before a key in authorized_keys; see sshd(8).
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
