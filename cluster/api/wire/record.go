package wire

import "time"

// HistoryEvent is one line of the history: who did what, when, from where.
type HistoryEvent struct {
	Seq     uint64    `json:"seq" doc:"grows by one with each event; resume after it"`
	At      time.Time `json:"at"`
	Index   uint64    `json:"index" doc:"of the log entry"`
	Kind    string    `json:"kind" doc:"such as operation; want: an API client's request; fault: why one failed"`
	Address string    `json:"address,omitempty"`
	Message string    `json:"message"`
	By      string    `json:"by,omitempty"`
	Request string    `json:"request,omitempty"`
	From    string    `json:"from,omitempty" doc:"where By was"`
	Stack   string    `json:"stack,omitempty" doc:"the tenant whose history it belongs to; none: the fleet's"`
	Routine string    `json:"routine,omitempty" doc:"if it recurs by itself: uneventful, or notable as a failed backup"`
}

// RoutineHeader, with the value FewRoutine, asks that routine events leave room for the others within the limit of a
// request for the history.
const (
	RoutineHeader = "Novaplan-Routine"
	FewRoutine    = "few"
)

// History is a part of the history, oldest first.
type History struct {
	Events []HistoryEvent `json:"events"`
	Oldest uint64         `json:"oldest" doc:"number from which on all events are kept; 0: there is none"`
	Newest uint64         `json:"newest"`
	More   bool           `json:"more,omitempty" doc:"the limit left out older events; get them with before"`
	// Omitted is the number of routine events, newer than the first of Events, that RoutineHeader has left out.
	Omitted int `json:"omitted,omitempty"`
	// Renames are the moved blocks that came into force, oldest first. Earlier events keep the old address.
	Renames []Rename `json:"renames,omitempty"`
}

// Rename is a moved block.
type Rename struct {
	At   time.Time `json:"at"`
	From string    `json:"from"`
	To   string    `json:"to"`
}

// Revision is one approved version of the spec.
type Revision struct {
	Number  uint64    `json:"number"`
	Base    uint64    `json:"base"`
	Stack   string    `json:"stack,omitempty"`
	At      time.Time `json:"at"`
	By      string    `json:"by,omitempty"`
	Message string    `json:"message,omitempty"`
	Commit  string    `json:"commit,omitempty"`
	InForce bool      `json:"in_force,omitempty"`
	Owner   string    `json:"owner,omitempty" enum:"api" doc:"the stack went to API clients, whose edits add no revision"`

	EndedAgo *int64 `json:"ended_ago_ms,omitempty" doc:"since the apply that made it ended; 0 while it runs"`

	Provenance *Provenance `json:"provenance,omitempty" doc:"where its files came from"`
	Latest     *Provenance `json:"latest,omitempty" doc:"of later files that had the same spec, and made no revision"`
	Tip        *Tip        `json:"tip,omitempty" doc:"the last commit that was taken from a followed branch"`
	Follows    string      `json:"follows,omitempty" doc:"of an applied revision: the source that its stack follows here"`
}

// Revisions lists the kept revisions, oldest first.
type Revisions struct {
	Revisions []Revision `json:"revisions"`
}

// Difference lists the blocks that differ between two revisions.
type Difference struct {
	From   uint64      `json:"from"`
	To     uint64      `json:"to"`
	Blocks []BlockDiff `json:"blocks"`
}

// BlockDiff is one block that differs.
type BlockDiff struct {
	Address    string      `json:"address"`
	Change     string      `json:"change" enum:"added,removed,changed"`
	Attributes []Attribute `json:"attributes,omitempty"`
}

// Operations lists the unfinished and the recently finished operations, in order of approval.
type Operations struct {
	Operations []OperationDetail `json:"operations"`
	Total      int               `json:"total" doc:"number of matches, before the limit"`
}

// OperationDetail is an operation with all that the record knows of it.
type OperationDetail struct {
	Operation
	Reason   Reason    `json:"reason"`
	Request  string    `json:"request,omitempty"`
	Revision uint64    `json:"revision"`
	Steps    []string  `json:"steps,omitempty"`
	Attempt  int       `json:"attempt,omitempty"`
	Approved time.Time `json:"approved,omitzero"`
	Started  time.Time `json:"started,omitzero"`
	Ended    time.Time `json:"ended,omitzero"`
	Upkeep   bool      `json:"upkeep,omitempty" doc:"it makes or verifies backups, or takes a scheduled snapshot"`
}

// Applied is the response to an approval. The work continues after it is sent.
type Applied struct {
	Request    string      `json:"request" doc:"follow it with GET /v1/requests/{request}/events"`
	Revision   uint64      `json:"revision"`
	Operations []Operation `json:"operations"`
	Repeated   bool        `json:"repeated,omitempty" doc:"this request was approved before; nothing was approved now"`
}

// PendingPlan is a plan that waits for approval.
type PendingPlan struct {
	ID      string    `json:"id"`
	Stack   string    `json:"stack,omitempty"`
	Base    uint64    `json:"base"`
	Digest  string    `json:"digest" doc:"of the plan as it was when it came"`
	Summary string    `json:"summary"`
	Why     []string  `json:"why" doc:"the reasons why it waits, a sentence each"`
	From    string    `json:"from,omitempty" doc:"folder that it came from"`
	Commit  string    `json:"commit,omitempty"`
	Message string    `json:"message,omitempty"`
	By      string    `json:"by,omitempty"`
	At      time.Time `json:"at"`
}

// PendingPlans lists the plans that wait for approval.
type PendingPlans struct {
	Plans []PendingPlan `json:"plans"`
}

// Token describes a token, without its secret.
type Token struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Role      string    `json:"role" enum:"viewer,operator,admin"`
	Created   time.Time `json:"created"`
	Expires   time.Time `json:"expires,omitzero"`
	Revoked   time.Time `json:"revoked,omitzero"`
	By        string    `json:"by,omitempty"`
	RevokedBy string    `json:"revoked_by,omitempty"`
	Live      bool      `json:"live"`
	LastUsed  time.Time `json:"last_used,omitzero" doc:"at any member, to within an hour; absent: no use is known"`
	IdleSince time.Time `json:"idle_since,omitzero" doc:"since when no use is known; absent: uses aren't recorded yet"`
	Stack     string    `json:"stack,omitempty" doc:"the only stack that it sees and changes; absent: the whole fleet"`
	Person    string    `json:"person,omitempty" doc:"of a single sign-on: the same for all logins of one person"`
}

// Tokens lists the tokens in the record.
type Tokens struct {
	Tokens []Token `json:"tokens"`
}

// TokenRequest asks for a new token.
type TokenRequest struct {
	Name    string `json:"name" maxLength:"128" doc:"for the history"`
	Role    string `json:"role" enum:"viewer,operator,admin"`
	Seconds int64  `json:"seconds,omitempty" minimum:"0" doc:"until it expires; 0: as the settings say, by default never"`
	Never   bool   `json:"never,omitempty" doc:"it never expires, whatever the settings say"`
	Stack   string `json:"stack,omitempty" doc:"limit it to this stack, which must not be the one with the hosts"`
}

// NewToken is a token with its secret, which is shown only once.
type NewToken struct {
	Token
	Secret string `json:"secret" doc:"what to send as a bearer token; it can't be shown again"`
	// Repeated is set if the request was served before. Only the first response had the secret.
	Repeated bool `json:"repeated,omitempty" doc:"the key was used before: this is the original token, whose secret only the first response had"`
}

// AccessKey lets an EC2 client act as a token. It ends with that token.
type AccessKey struct {
	ID      string    `json:"id" doc:"AWS_ACCESS_KEY_ID"`
	Secret  string    `json:"secret,omitempty" doc:"AWS_SECRET_ACCESS_KEY; only in the answer that makes the key"`
	Token   string    `json:"token" doc:"the id of its token"`
	Name    string    `json:"name" doc:"of the token"`
	Role    string    `json:"role" enum:"viewer,operator,admin"`
	Stack   string    `json:"stack" doc:"what its requests are about"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"`
	By      string    `json:"by,omitempty"`
}

// AccessKeys lists the access keys of live tokens.
type AccessKeys struct {
	Keys []AccessKey `json:"keys"`
}

// AccessKeyRequest asks for a new access key.
type AccessKeyRequest struct {
	Token string `json:"token,omitempty" maxLength:"64" doc:"a token's id; by default the caller's own"`
	Stack string `json:"stack,omitempty" doc:"by default the token's; a token of the whole fleet must name one"`
}

// Settings configure the behaviour of all controllers in a cluster.
type Settings struct {
	AutoApply  string            `json:"auto_apply,omitempty" enum:"all,safe,none" doc:"which changes of a watched folder need no approval"`
	CapCount   int               `json:"cap_count,omitempty" minimum:"0" doc:"instances that one unasked apply may change"`
	CapPercent int               `json:"cap_percent,omitempty" minimum:"0" maximum:"100" doc:"the same as a share; the larger one counts"`
	Drift      map[string]string `json:"drift,omitempty" doc:"mend, report or ignore, by kind of difference"`
	// TokenSeconds is the lifetime of new tokens; 0 means unlimited. A request that omits it leaves it unchanged.
	TokenSeconds *int64 `json:"token_seconds,omitempty" minimum:"0" maximum:"315360000" doc:"how long new tokens last"`
}

// SealRequest asks to seal texts, so that a client without the key can send a spec.
type SealRequest struct {
	Texts []string `json:"texts"`
}

// Sealed holds the sealed texts of a SealRequest, in the same order.
type Sealed struct {
	Secrets []SealedText `json:"secrets"`
}

// SealedText is one sealed text, with the HMAC by which it is compared.
type SealedText struct {
	HMAC   []byte `json:"hmac"`
	Sealed []byte `json:"sealed"`
}

// SecretKeys says which keys the secrets of the record were sealed with.
type SecretKeys struct {
	Revision uint64      `json:"revision" doc:"that is applied"`
	Keys     []SecretKey `json:"keys"`
}

// SecretKey counts the secrets that were sealed with one key.
type SecretKey struct {
	ID      string `json:"id" doc:"as novaplan server key show names it; empty: none that is there opens them"`
	InForce int    `json:"in_force" doc:"secrets of the applied revision, of what API clients made, and of access keys"`
	Waiting int    `json:"waiting" doc:"secrets of plans that wait for approval"`
	Older   int    `json:"older" doc:"secrets of revisions that are kept to go back to"`
}

// Health is the health of the responding member.
type Health struct {
	OK     bool   `json:"ok"`
	Leads  bool   `json:"leads"`
	Leader string `json:"leader,omitempty"`
	Index  uint64 `json:"index"`
}

// Members are the members of the cluster.
type Members struct {
	Members []Member `json:"members"`
}

// Member is one member as the leader knows it.
type Member struct {
	ID          string `json:"id"`
	Address     string `json:"address"`
	Voter       bool   `json:"voter"`
	Leader      bool   `json:"leader"`
	Healthy     bool   `json:"healthy"`
	Problem     string `json:"problem,omitempty" doc:"why it isn't healthy"`
	LastContact int64  `json:"last_contact_ms"`
	Applied     uint64 `json:"applied_index"`
	Version     string `json:"version,omitempty"`
	Level       uint32 `json:"level,omitempty"`
	// Keys names the keys with which the member opens secrets, as novaplan server key show does.
	Keys []string `json:"keys,omitempty" doc:"names of its keys of secrets, the one that it seals with first"`
	// Lacks is empty too if that is unknown.
	Lacks []string `json:"lacks,omitempty" doc:"why it could not lead as well as the others"`
}

// Snapshot is the metadata of an archive of the record.
type Snapshot struct {
	Format     int       `json:"format"`
	Created    time.Time `json:"created"`
	By         string    `json:"by,omitempty" doc:"the member that saved it"`
	Cluster    string    `json:"cluster"`
	Fleet      string    `json:"fleet"`
	Mode       string    `json:"mode"`
	Level      uint32    `json:"level"`
	Index      uint64    `json:"index" doc:"of the last command in it"`
	Term       uint64    `json:"term"`
	Revision   uint64    `json:"revision"`
	Time       time.Time `json:"time,omitzero" doc:"replicated time"`
	Hosts      int       `json:"hosts"`
	Instances  int       `json:"instances"`
	Operations int       `json:"operations"`
	Bytes      int64     `json:"bytes"`
}
