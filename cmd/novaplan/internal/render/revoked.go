package render

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
)

// revokingCommands has the command that ends each kind of credential.
var revokingCommands = map[string]string{
	wire.CredentialToken: "token delete %s", wire.CredentialJoinToken: "server token delete %s",
	wire.CredentialAccessKey: "token ec2 delete %s", wire.CredentialMember: "operator raft delete %s",
}

// Revoked lists what has ended with a credential, and what stems from it and is still valid. It returns "" if there is
// neither.
func Revoked(r *wire.Revoked) string {
	var b strings.Builder
	if len(r.Ended) > 0 {
		b.WriteString("These stem from it, and are revoked too:\n")
	}
	for _, c := range r.Ended {
		b.WriteString("  " + describeCredential(c) + "\n")
	}
	if len(r.Remaining) > 0 {
		b.WriteString("These stem from it, and are still valid:\n")
	}
	for _, c := range r.Remaining {
		b.WriteString("  " + describeCredential(c))
		if command, known := revokingCommands[c.Kind]; known {
			b.WriteString(": " + advise.Command(command, c.ID))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func describeCredential(c wire.Credential) string {
	text := c.Kind + " " + c.ID
	if c.Role != "" {
		text += " of " + c.Role + " " + c.Name
	}
	return Printable(text + ", from " + c.By)
}
