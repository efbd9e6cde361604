package wire

import "time"

// PageHeader must be "1" in every request of a browser other than GET. Pages of other sites can't send it.
const PageHeader = "X-Novaplan-Page"

// SessionRequest logs a browser in with a token or a link. With neither, the client certificate is used.
type SessionRequest struct {
	Token string `json:"token,omitempty"`
	Link  string `json:"link,omitempty" doc:"the secret of a one-time link"`
	For   string `json:"for,omitempty" enum:"login,console" doc:"a link of the other kind is refused and stays valid"`
}

// Session describes who is logged in.
type Session struct {
	ID      string        `json:"id,omitempty" doc:"missing if the request has a token or certificate and no cookie"`
	Name    string        `json:"name"`
	Role    string        `json:"role" doc:"empty if the session is for one console"`
	Stack   string        `json:"stack,omitempty" doc:"its only stack; absent: the whole fleet"`
	Via     string        `json:"via" doc:"the kind of credential: token, certificate or unix"`
	Expires time.Time     `json:"expires,omitzero"`
	Console *ConsoleScope `json:"console,omitempty" doc:"the only console that the session may open"`
}

// Sessions lists the valid sessions and unused links, in the order in which they expire.
type Sessions struct {
	Sessions []ListedSession `json:"sessions"`
}

// ListedSession describes a session or an unused link to an admin.
type ListedSession struct {
	Session
	Link   bool   `json:"link,omitempty" doc:"it is a link that hasn't been opened"`
	Owner  string `json:"owner" doc:"the credential that it was made with, as the history names it"`
	Parent string `json:"parent,omitempty" doc:"the session that made the link; this one ends with it"`
}

// ConsoleScope names one console of an instance.
type ConsoleScope struct {
	Address string `json:"address"`
	Kind    string `json:"kind" enum:"serial,vnc,spice"`
}

// LinkRequest asks for a one-time link to a console or, without one, for a login with the caller's name and role.
type LinkRequest struct {
	Console *ConsoleScope `json:"console,omitempty"`
}

// Link is an address that works once.
type Link struct {
	Secret  string    `json:"secret"`
	Path    string    `json:"path" doc:"the link relative to the page of any member"`
	URL     string    `json:"url,omitempty" doc:"the link below public_url, or else at the leader's own address"`
	Public  bool      `json:"public,omitempty" doc:"url is below public_url"`
	Expires time.Time `json:"expires"`
}
