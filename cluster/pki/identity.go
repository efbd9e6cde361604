package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Role determines the permissions of a certificate's holder. Server is for members, and the other roles are for API
// clients.
type Role string

// The roles, from the least to the most privileged.
const (
	Viewer   Role = "viewer"   // reads, and plans without applying
	Operator Role = "operator" // also applies
	Admin    Role = "admin"    // also manages tokens, members and settings
	Server   Role = "server"   // a member, which speaks raft and forwards requests
)

// ErrNoIdentity means that there is no certificate, or that it carries no valid novaplan identity.
var ErrNoIdentity = errors.New("no novaplan identity in the certificate")

// ClientRoles lists the roles that a client's certificate can have.
func ClientRoles() []Role { return []Role{Viewer, Operator, Admin} }

// Identity is the subject of a certificate. The zero Identity is anonymous.
type Identity struct {
	Fleet string // as FleetLabel writes it
	Role  Role
	Name  string
}

// String returns a description such as "server alpha of fleet default".
func (id Identity) String() string {
	if id == (Identity{}) {
		return "nobody"
	}
	return fmt.Sprintf("%s %s of fleet %s", id.Role, id.Name, id.Fleet)
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._@-]{0,62}[A-Za-z0-9])?$`)

// validate returns an error if the fleet, role or name is invalid.
func (id Identity) validate() error {
	if id.Fleet == "" || id.Fleet != FleetLabel(id.Fleet) {
		return fmt.Errorf("fleet %q: want letters, digits and dashes", id.Fleet)
	}
	if id.Role != Server && !slices.Contains(ClientRoles(), id.Role) {
		return fmt.Errorf("role %q: want viewer, operator or admin", id.Role)
	}
	if !namePattern.MatchString(id.Name) {
		return fmt.Errorf("name %q: want up to 64 letters, digits, dots, dashes, underscores and @, "+
			"with a letter or digit at both ends", id.Name)
	}
	return nil
}

// scheme is the scheme of the URI that carries an identity.
const scheme = "novaplan"

func (id Identity) uri() *url.URL {
	return &url.URL{Scheme: scheme, Host: id.Fleet, Path: "/" + string(id.Role) + "/" + id.Name}
}

// FleetLabel returns a fleet's name as it appears in certificates: in lower case, with a dash for every character that
// isn't a letter or digit. It returns "" for a name without letters or digits.
func FleetLabel(fleet string) string {
	label := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		}
		return '-'
	}, fleet)
	return strings.Trim(label[:min(len(label), 63)], "-")
}

// IdentityOf returns the identity of a connection's peer, or ErrNoIdentity if the peer has no verified certificate.
func IdentityOf(cs tls.ConnectionState) (Identity, error) {
	if len(cs.VerifiedChains) == 0 || len(cs.PeerCertificates) == 0 {
		return Identity{}, ErrNoIdentity
	}
	return FromCertificate(cs.PeerCertificates[0])
}

// FromCertificate returns the identity in a certificate without verifying the certificate.
func FromCertificate(cert *x509.Certificate) (Identity, error) {
	var found Identity
	for _, u := range cert.URIs {
		if u.Scheme != scheme {
			continue
		}
		role, name, ok := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		id := Identity{Fleet: u.Host, Role: Role(role), Name: name}
		if !ok || id.validate() != nil || found != (Identity{}) {
			return Identity{}, fmt.Errorf("%s: %w", u, ErrNoIdentity)
		}
		found = id
	}
	if found == (Identity{}) {
		return Identity{}, ErrNoIdentity
	}
	return found, nil
}
