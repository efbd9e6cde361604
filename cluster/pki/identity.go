package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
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
	Stack string // the only stack that a client may see and change; empty for the whole fleet
}

// String returns a description such as "server alpha of fleet default".
func (id Identity) String() string {
	if id == (Identity{}) {
		return "nobody"
	}
	if id.Stack != "" {
		return fmt.Sprintf("%s %s of stack %s of fleet %s", id.Role, id.Name, id.Stack, id.Fleet)
	}
	return fmt.Sprintf("%s %s of fleet %s", id.Role, id.Name, id.Fleet)
}

var namePattern = lazy.Regexp(`^[A-Za-z0-9]([A-Za-z0-9._@-]{0,62}[A-Za-z0-9])?$`)

// validate returns an error if the fleet, role or name is invalid.
func (id Identity) validate() error {
	if id.Fleet == "" || id.Fleet != FleetLabel(id.Fleet) {
		return fmt.Errorf("fleet %q: want letters, digits and dashes", id.Fleet)
	}
	if id.Role != Server && !slices.Contains(ClientRoles(), id.Role) {
		return fmt.Errorf("role %q: want viewer, operator or admin", id.Role)
	}
	if !namePattern().MatchString(id.Name) {
		return fmt.Errorf("name %q: want up to 64 letters, digits, dots, dashes, underscores and @, "+
			"with a letter or digit at both ends", id.Name)
	}
	return id.validateStack()
}

// stackPattern and the name default are the rules of spec.CheckTenantName.
var stackPattern = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_-]{0,62}$`)

func (id Identity) validateStack() error {
	switch {
	case id.Stack == "":
		return nil
	case id.Role != Viewer && id.Role != Operator:
		return fmt.Errorf("role %s is for the whole fleet: a certificate of stack %s is a viewer's or an operator's",
			id.Role, id.Stack)
	case !stackPattern().MatchString(id.Stack) || id.Stack == "default":
		return fmt.Errorf("stack %q: want the name of a stack without hosts, which is a letter, then letters, digits, "+
			"- or _, 63 at most, and not \"default\"", id.Stack)
	}
	return nil
}

// scheme is the scheme of the URI that carries an identity.
const scheme = "novaplan"

// stackSegment precedes the stack in the path of a URI. Versions without stacks take both for a part of the name, find
// that invalid, and so refuse the certificate.
const stackSegment = "/stack/"

func (id Identity) uri() *url.URL {
	u := &url.URL{Scheme: scheme, Host: id.Fleet, Path: "/" + string(id.Role) + "/" + id.Name}
	if id.Stack != "" {
		u.Path += stackSegment + id.Stack
	}
	return u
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
		name, stack, limited := strings.Cut(name, stackSegment)
		id := Identity{Fleet: u.Host, Role: Role(role), Name: name, Stack: stack}
		if !ok || limited && stack == "" || id.validate() != nil || found != (Identity{}) {
			return Identity{}, fmt.Errorf("%s: %w", u, ErrNoIdentity)
		}
		found = id
	}
	if found == (Identity{}) {
		return Identity{}, ErrNoIdentity
	}
	return found, nil
}
