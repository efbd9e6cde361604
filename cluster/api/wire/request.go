package wire

// Spec is an evaluated spec on its way: opaque chunks of the record's own encoding, content-addressed,
// so that a server that has one need not be sent it again. Secrets in it are sealed.
type Spec struct {
	Chunks []Chunk `json:"chunks"`
}

// Chunk is one part of an encoded spec.
type Chunk struct {
	Digest string `json:"digest"`
	Data   []byte `json:"data"`
}

// Options shape a plan and are part of what is approved.
type Options struct {
	AllowPartial bool     `json:"allow_partial,omitempty"`
	Target       []string `json:"target,omitempty"`
	Exclude      []string `json:"exclude,omitempty"`
	Destroy      bool     `json:"destroy,omitempty"`
	EditsOnly    bool     `json:"edits_only,omitempty" doc:"exclude holds back only edits: those guests still leave a draining host"`
	// Asks are one-off events that no spec says. With any, nothing else is planned.
	Asks []Ask `json:"asks,omitempty"`
}

// Ask is a one-off event that somebody wants of an instance.
type Ask struct {
	Action   string `json:"action" enum:"reboot,migrate,rebuild,undelete,confirm,revert,snapshot,discard"`
	Instance string `json:"instance" doc:"address of an instance, or of a whole block of them; of a discard that of a snapshot"`
	Hard     bool   `json:"hard,omitempty" doc:"of a reboot: cut the power"`
	Cold     bool   `json:"cold,omitempty" doc:"of a migration: shut the guest down for it"`
	Name     string `json:"name,omitempty" doc:"of a snapshot: what it is called; without it it gets a name of its own"`
	Host     string `json:"host,omitempty" doc:"of a migration: name or address of the host to go to; without it the scheduler chooses"`
}

// From says which of the record's specs a request is about, instead of bringing one.
type From struct {
	Revision uint64 `json:"revision,omitempty" doc:"a kept revision, as a rollback wants it"`
	Pending  string `json:"pending,omitempty" doc:"a plan that waits for approval"`
}

// PlanRequest asks what would be done.
type PlanRequest struct {
	Spec    *Spec   `json:"spec,omitempty"` // nil: the spec in force, or From's
	From    From    `json:"from,omitzero"`
	Options Options `json:"options,omitzero"`
}

// ApplyRequest approves a plan that was seen.
type ApplyRequest struct {
	Spec    *Spec   `json:"spec,omitempty"`
	From    From    `json:"from,omitzero"`
	Options Options `json:"options,omitzero"`
	Base    uint64  `json:"base"`
	Digest  string  `json:"digest"`
	// By counts only from the command that the controller lives in; of others it is known who they are.
	By      string `json:"by,omitempty"`
	Message string `json:"message,omitempty"`
	Commit  string `json:"commit,omitempty"`
	// Request is the id that follows everything this causes; also as the Idempotency-Key. "" makes one.
	Request string `json:"request,omitempty"`
	// Unattended says that no person has seen the plan. Then the request is refused with the code "conflict"
	// when it would take back what another apply made at the same time.
	Unattended *Unattended `json:"unattended,omitempty"`
}

// Unattended says what a client that asks nobody can't have known of.
type Unattended struct {
	Simultaneous []uint64 `json:"simultaneous" doc:"revisions whose applies hadn't ended when the client read its files"`
}

// SubmitRequest leaves a plan that was seen for somebody to approve.
type SubmitRequest struct {
	Spec    *Spec    `json:"spec"`
	Base    uint64   `json:"base"`
	Digest  string   `json:"digest"`
	Summary string   `json:"summary" doc:"of the plan, for people"`
	Why     []string `json:"why" doc:"it waits, a clause each"`
	Folder  string   `json:"folder,omitempty" doc:"that the spec was read from"`
	// By counts only from the command that the controller lives in; of others it is known who they are.
	By      string `json:"by,omitempty"`
	Message string `json:"message,omitempty"`
	Commit  string `json:"commit,omitempty"`
}

// Submitted says under which id a plan waits.
type Submitted struct {
	ID string `json:"id"`
}

// ExplainRequest asks why an instance is where it is, or where it would go.
type ExplainRequest struct {
	Spec    *Spec  `json:"spec,omitempty"`
	Address string `json:"address"`
}

// DoctorRequest asks for all checks of the hosts in a spec.
type DoctorRequest struct {
	Spec *Spec `json:"spec,omitempty"`
}

// StatusRequest asks what is there.
type StatusRequest struct {
	Spec *Spec `json:"spec,omitempty"`
}

// TakeoverRequest asks to rebuild the record from what is stamped on the hosts.
type TakeoverRequest struct {
	Spec *Spec `json:"spec"`
	// Gone are addresses of hosts that are off for good, or hold no guests of this fleet: the operator's word, which
	// is recorded.
	Gone []string `json:"gone,omitempty"`
	By   string   `json:"by,omitempty"`
}

// CancelRequest stops work: no further operation starts, and with Abort the running ones are asked to
// end too.
type CancelRequest struct {
	Abort bool `json:"abort,omitempty"`
	// Request is whose operations; "": of a command's own controller, all.
	Request string `json:"request,omitempty"`
}

// Error is what a failed request answers with.
type Error struct {
	Code    string   `json:"code"`
	Message string   `json:"message"`
	Detail  []string `json:"detail,omitempty"`
}

// Error makes it an error.
func (e *Error) Error() string { return e.Message }

// Identity says who serves the API.
type Identity struct {
	Version string `json:"version"`
	PID     int    `json:"pid"`
	Command string `json:"command"` // "apply", "server", ...
	Mode    string `json:"mode"`
	Cluster string `json:"cluster"`
	Fleet   string `json:"fleet"`
	Secrets bool   `json:"secrets,omitempty"` // some in the record were sealed with the cluster's key
	Level   uint32 `json:"level,omitempty"`   // of the record: what all members know
}
