package auth

import (
	"github.com/novaplan/novaplan/cluster/state"
)

// Kind is the way in which a caller was authenticated.
type Kind string

// The kinds of callers.
const (
	Local       Kind = "local"       // the command that this controller runs in
	Unix        Kind = "unix"        // a process on this machine
	ByToken     Kind = "token"       // a bearer token
	Certificate Kind = "certificate" // a client certificate
	Member      Kind = "member"      // another member of the cluster, on its own behalf
	Nobody      Kind = "nobody"      // unauthenticated
)

// Caller is the authenticated sender of a request.
type Caller struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"` // "alice", a token's name, a user
	// ID identifies the credential in the record: a token's id or a certificate's serial number.
	ID   string     `json:"id,omitempty"`
	Role state.Role `json:"role,omitempty"`
	From string     `json:"from,omitempty"` // address or socket
	// Forwarded is set if another member forwarded the request.
	Forwarded bool `json:"-"`
}

// Revocable reports whether the caller's access depends on a token or certificate that the record can revoke, either
// their own or that of the member that forwarded the request.
func (c Caller) Revocable() bool {
	return c.Kind == ByToken || c.Kind == Certificate || c.Kind == Member || c.Forwarded
}

// String returns the caller's name in the history: "token ci (np_3f9a1c2b7d10)", "certificate alice", "unix root".
func (c Caller) String() string {
	switch {
	case c.Kind == ByToken:
		return string(c.Kind) + " " + c.Name + " (" + tokenPrefix + c.ID + ")"
	case c.Name == "":
		return string(c.Kind)
	}
	return string(c.Kind) + " " + c.Name
}

// Key identifies the caller for rate and memory limits.
func (c Caller) Key() string {
	if c.Kind == Nobody {
		return string(c.Kind) + " " + sourceOf(c.From)
	}
	return string(c.Kind) + " " + c.Name + " " + c.ID
}
