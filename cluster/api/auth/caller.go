package auth

import (
	"github.com/novaplan/novaplan/cluster/state"
)

// Kind is how a caller proved who they are.
type Kind string

// The kinds of callers.
const (
	Local       Kind = "local"       // the command that this controller lives in
	Unix        Kind = "unix"        // a process of this machine
	ByToken     Kind = "token"       // somebody who knows a token's secret
	Certificate Kind = "certificate" // a client certificate
	Member      Kind = "member"      // another member of the cluster, for itself
	Nobody      Kind = "nobody"      // nothing was proved
)

// Caller is who asks.
type Caller struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"` // "alice", a token's name, a user
	// by which the record knows what let them in: a token's, a certificate's serial number
	ID   string     `json:"id,omitempty"`
	Role state.Role `json:"role,omitempty"`
	From string     `json:"from,omitempty"` // address or socket
	// Passed says that another member passed the request on.
	Passed bool `json:"-"`
}

// Revocable reports whether it is up to the record to let the caller in: by a token or a certificate, their own or that
// of the member who passed them on.
func (c Caller) Revocable() bool {
	return c.Kind == ByToken || c.Kind == Certificate || c.Kind == Member || c.Passed
}

// String is how the history names the caller: "token ci (np_3f9a1c2b7d10)", "certificate alice", "unix root".
func (c Caller) String() string {
	switch {
	case c.Kind == ByToken:
		return string(c.Kind) + " " + c.Name + " (" + prefix + c.ID + ")"
	case c.Name == "":
		return string(c.Kind)
	}
	return string(c.Kind) + " " + c.Name
}

// Key names the caller for limits: one bucket each.
func (c Caller) Key() string {
	if c.Kind == Nobody {
		return string(c.Kind) + " " + hostOf(c.From)
	}
	return string(c.Kind) + " " + c.Name + " " + c.ID
}
