package wire

import "time"

// Revocation is a revoked certificate.
type Revocation struct {
	Serial  string    `json:"serial" doc:"hexadecimal"`
	Name    string    `json:"name,omitempty" doc:"whom it is for, for the history"`
	Role    string    `json:"role,omitempty"`
	Expires time.Time `json:"expires,omitzero" doc:"when it ends by itself; without this it is kept for good"`
	Revoked time.Time `json:"revoked,omitzero"`
	By      string    `json:"by,omitempty"`
}

// Revocations lists the revoked certificates.
type Revocations struct {
	Certificates []Revocation `json:"certificates"`
}
