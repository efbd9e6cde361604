package wire

// Revoked says what has become of the credentials that stem from a revoked one.
type Revoked struct {
	Ended     []Credential `json:"ended" doc:"what was revoked with it; sessions and its own access keys always end"`
	Remaining []Credential `json:"remaining" doc:"what stems from it, directly or not, and is still valid"`
}

// Credential is something that gives access.
type Credential struct {
	Kind string `json:"kind" enum:"token,join token,access key,member"`
	ID   string `json:"id" doc:"of a member, its name"`
	Name string `json:"name,omitempty" doc:"of the token"`
	Role string `json:"role,omitempty"`
	By   string `json:"by" doc:"who made it"`
}

// The values of Credential.Kind.
const (
	CredentialToken     = "token"
	CredentialJoinToken = "join token"
	CredentialAccessKey = "access key"
	CredentialMember    = "member"
)
