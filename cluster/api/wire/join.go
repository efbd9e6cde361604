package wire

import "time"

// JoinTokenRequest asks for a token that works once.
type JoinTokenRequest struct {
	Login   bool  `json:"login,omitempty" doc:"for a person's login as an admin, instead of for a new server"`
	Seconds int64 `json:"seconds,omitempty" minimum:"0" maximum:"2592000" doc:"how long it is valid; by default a day"`
}

// JoinToken describes a token that admits one server or one admin.
type JoinToken struct {
	ID      string    `json:"id"`
	Login   bool      `json:"login,omitempty"`
	State   string    `json:"state" doc:"unused, used, revoked or expired"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	By      string    `json:"by,omitempty"`
	UsedBy  string    `json:"used_by,omitempty"`
	Secret  string    `json:"secret,omitempty" doc:"the token itself, only in the answer that creates it"`
}

// JoinTokens lists join tokens, the oldest first.
type JoinTokens struct {
	Tokens []JoinToken `json:"tokens"`
}

// Authority is the certificate authority that join tokens pin.
type Authority struct {
	Certificate string `json:"certificate" doc:"PEM"`
}

// JoinRequest asks to admit a server.
type JoinRequest struct {
	Token string `json:"token" maxLength:"4096"`
	// Request proves that the server has its key. It also has the server's name, and those that clients call it by.
	Request []byte `json:"request" doc:"a PKCS #10 certificate request for an ECDSA P-256 key, in DER"`
	Level   uint32 `json:"level" doc:"the highest feature level that the server supports"`
}

// Admission is what a new server needs to start.
type Admission struct {
	Certificate []byte            `json:"certificate" doc:"DER"`
	SecretsKey  string            `json:"secrets_key" doc:"the content of the key file"`
	SSHKey      string            `json:"ssh_key,omitempty" doc:"the private key with which servers log in to hosts"`
	KnownHosts  string            `json:"known_hosts,omitempty" doc:"the leader's own known_hosts file"`
	Members     []string          `json:"members" doc:"their addresses"`
	Settings    map[string]string `json:"settings" doc:"attributes for server.hcl, as HCL"`
	Lifetime    string            `json:"lifetime,omitempty" doc:"of the certificates that the server renews"`
	NotShared   []string          `json:"not_shared,omitempty" doc:"what else the leader's server.hcl has"`
}

// AdminLoginRequest spends a join token on a login.
type AdminLoginRequest struct {
	Token string `json:"token" maxLength:"4096"`
	Name  string `json:"name" minLength:"1" maxLength:"100" doc:"whose login it is, for the history"`
}

// SSHAccess describes how the servers log in to hosts.
type SSHAccess struct {
	PublicKey string   `json:"public_key" doc:"the line for authorized_keys"`
	URIs      []string `json:"uris" doc:"of the hosts of the applied spec that are reached over SSH"`
}

// HostKeys are the public SSH keys of a host.
type HostKeys struct {
	Host string   `json:"host" minLength:"1" maxLength:"300" doc:"HOST, or [HOST]:PORT, as in known_hosts"`
	Keys []string `json:"keys" maxItems:"8" doc:"each a type and the key in base64; none to forget the host"`
}
