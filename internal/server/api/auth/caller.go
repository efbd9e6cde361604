package auth

import (
	"time"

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
	// Tenant is the only stack that the caller may see and change. It is empty for the whole fleet.
	Tenant string `json:"tenant,omitempty"`
	// Person is set if the token came from single sign-on. It is the same for all logins of one person.
	Person string `json:"person,omitempty"`
	// Expires is when the session or else the credential ends. Zero means never.
	Expires time.Time `json:"expires,omitzero"`
	// Session is the id of the browser's session. Kind, Name and ID then describe the credential that it came from.
	Session string `json:"session,omitempty"`
	// Console is the only console that the session may open, if it came from a console link.
	Console state.ConsoleScope `json:"console,omitzero"`
	// HTTPS is set if the client uses TLS, to a member or to a proxy.
	HTTPS bool `json:"https,omitempty"`
	// ProxiedFor is the client's address according to X-Forwarded-For. It is unverified, and only for the history.
	ProxiedFor string `json:"proxied_for,omitempty"`
	// Forwarded is set if another member forwarded the request.
	Forwarded bool `json:"-"`
}

// Revocable reports whether the caller's access depends on a session, token or certificate that the record can revoke,
// either their own or that of the member that forwarded the request.
func (c Caller) Revocable() bool {
	return c.Kind == ByToken || c.Kind == Certificate || c.Kind == Member || c.Forwarded || c.Session != ""
}

// IsConsoleOnly reports whether the caller's session came from a console link.
func (c Caller) IsConsoleOnly() bool { return c.Console.Address != "" }

// String returns the caller's name in the history: "token ci (np_3f9a1c2b7d10)", "certificate alice", "unix root".
func (c Caller) String() string {
	switch {
	case c.IsConsoleOnly():
		return "link of " + Caller{Kind: c.Kind, Name: c.Name, ID: c.ID, Person: c.Person}.String()
	case c.Person != "":
		return "person " + c.Name + " (" + tokenPrefix + c.ID + ")"
	case c.Kind == ByToken:
		return string(c.Kind) + " " + c.Name + " (" + tokenPrefix + c.ID + ")"
	case c.Name == "":
		return string(c.Kind)
	}
	return string(c.Kind) + " " + c.Name
}

// Key identifies the caller among those who send requests.
func (c Caller) Key() string {
	if c.IsConsoleOnly() { // the guest of a link must not use up its maker's share
		return "session " + c.Session
	}
	if c.Person != "" { // another login brings no further share
		return "person " + c.Person + " " + c.Tenant
	}
	if c.Kind == Nobody {
		return string(c.Kind) + " " + sourceOf(c.From)
	}
	return string(c.Kind) + " " + c.Name + " " + c.ID
}

// Account identifies who is charged for a request. All credentials of a stack have one account, and all its console
// links another, so that a team gains nothing by making more of them.
func (c Caller) Account() string {
	switch {
	case c.Tenant == "":
		return c.Key()
	case c.IsConsoleOnly():
		return "links of stack " + c.Tenant
	}
	return "stack " + c.Tenant
}
