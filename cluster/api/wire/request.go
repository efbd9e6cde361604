package wire

// Spec is an evaluated spec in transit, as opaque chunks in the record's own encoding. Chunks are content-addressed, so
// a server that has one need not be sent it again. Secrets in it are sealed.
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
	LeaveHalted  bool     `json:"leave_halted,omitempty" doc:"don't go on with a rollout that a guest has halted"`
	// Asks are one-off actions that a spec can't express. If there are any, nothing else is planned.
	Asks []Ask `json:"asks,omitempty"`

	MakeRoom  bool `json:"make_room,omitempty" doc:"other guests may move aside for a drain, an evacuation or a create"`
	NoCompare bool `json:"no_compare,omitempty" doc:"guests move onto their replicas without comparing those with the disks first"`
	// Fresh may also name blocks and modules.
	Fresh []string `json:"fresh,omitempty" doc:"instances and volumes, or all, to make empty though they could come back from the trash"`
	// A plan with Lose or Drain can't be applied.
	Lose  []string `json:"lose,omitempty" doc:"hosts or zones that are assumed to be dead and fenced"`
	Drain []string `json:"drain,omitempty" doc:"hosts or zones that are assumed to be draining"`
	// With Rebalance or Roll, nothing else is planned. They are for the applied spec.
	Rebalance *RebalanceOptions `json:"rebalance,omitempty"`
	Roll      *RollOptions      `json:"roll,omitempty"`

	RestoreAll *RestoreAll `json:"restore_all,omitempty" doc:"create what is missing from a lost fleet's backups; whoever approves this vouches that the originals are off"`
	EmptyFor   string      `json:"empty_for,omitempty" doc:"the ID of the backup that a restore will put into the new guest or volume"`
	Awaited    []string    `json:"awaited,omitempty" doc:"of a scan: the instances and volumes of a lost site, which are not created empty while a place of their backups is unread"`
}

// RestoreAll says from which backups the guests and volumes of a lost fleet come back.
type RestoreAll struct {
	From string `json:"from,omitempty" doc:"the folder, or the address of the pool or bucket; any place if absent"`
	Host string `json:"host,omitempty" doc:"name or address of the host that has the local pool"`
	Of   string `json:"of,omitempty" doc:"the beginning of the lost fleet's cluster ID, if several fleets have backups"`

	IgnoreLocked bool `json:"ignore_locked,omitempty" doc:"go on although no key opens some newer backups"`
	IgnoreUnread bool `json:"ignore_unread,omitempty" doc:"take older data although a place that may have newer backups is empty or was not read"`
}

// Ask requests a one-off action on an instance, such as a reboot.
type Ask struct {
	Action   string `json:"action" enum:"reboot,migrate,rebuild,undelete,confirm,revert,snapshot,discard,backup,restore,verify-backup,discard-backup,scan-backups,start,stop,move-snapshot,hold-backup,release-backup"`
	Instance string `json:"instance" doc:"address of an instance, or of a whole block of them; of a snapshot or restore also that of a volume; of a discard that of a snapshot; backup.ID to verify, hold, release or discard a backup; a pool or backup.folder to scan"`
	Hard     bool   `json:"hard,omitempty" doc:"of a reboot or a recorded stop: cut the power"`
	Cold     bool   `json:"cold,omitempty" doc:"of a migration: shut the guest down for it"`
	Name     string `json:"name,omitempty" doc:"of a snapshot: what it is called; without it it gets a name of its own. Of a restore: the ID of the backup. Of a reboot: the firmware state that was set aside. Of a scan: the folder"`
	Disk     string `json:"disk,omitempty" doc:"of a snapshot: the only disks to take, separated by commas. Of a restore: the only disks to bring back; A=B puts the backup's disk A into the instance's B"`
	Host     string `json:"host,omitempty" doc:"of a migration: name or address of the host to go to; without it the scheduler chooses. Of a scan or restore: the one that has the local pool"`
	From     string `json:"from,omitempty" doc:"of a restore: the folder, or the address of the pool, in which a scan has found the backup"`
	Snapshot string `json:"snapshot,omitempty" doc:"of a restore: the snapshot to bring back instead of a backup, or trash.NAME for replaced disks in the trash"`
	AllDisks bool   `json:"all_disks,omitempty" doc:"of a snapshot: take all disks and volumes of the instance at one instant"`
	Record   bool   `json:"record,omitempty" doc:"of a stop: keep the guest off, whatever its block says, until it is started"`
	Reason   string `json:"reason,omitempty" doc:"of a recorded stop: why; one line of up to 200 characters"`
	Replica  bool   `json:"replica,omitempty" doc:"of a restore: start a guest whose host is fenced on its replica, instead of taking a backup"`

	DespiteLock bool `json:"despite_lock,omitempty" doc:"of a recorded stop: pass a lock; only for the whole fleet"`
}

// From selects a spec that is stored in the record, for a request that carries none.
type From struct {
	Revision uint64 `json:"revision,omitempty" doc:"a kept revision, as a rollback wants it"`
	Pending  string `json:"pending,omitempty" doc:"a plan that waits for approval"`
}

// PlanRequest asks for a plan.
type PlanRequest struct {
	Spec    *Spec   `json:"spec,omitempty"` // if nil, the spec that From selects, or else the one in force
	From    From    `json:"from,omitzero"`
	Options Options `json:"options,omitzero"`
	Text    string  `json:"text,omitempty" enum:"normal,wide" doc:"also return the plan as text, in this format"`
	Folder  bool    `json:"folder,omitempty" doc:"plan the last valid spec of the server's spec_dir"`
	Written
}

// ApplyRequest approves a plan, which Base and Digest identify.
type ApplyRequest struct {
	Spec    *Spec   `json:"spec,omitempty"`
	From    From    `json:"from,omitzero"`
	Options Options `json:"options,omitzero"`
	Base    uint64  `json:"base"`
	Digest  string  `json:"digest"`
	// By names the user. It is accepted only from an in-process command; other callers are recorded as authenticated.
	By      string `json:"by,omitempty"`
	Message string `json:"message,omitempty"`
	Commit  string `json:"commit,omitempty"`
	// Provenance says more about Commit.
	Provenance *Provenance `json:"provenance,omitempty"`
	// Request is the id that is recorded with everything this request causes, and acts as its Idempotency-Key. If it is
	// empty, the server chooses one.
	Request string `json:"request,omitempty"`
	// Unattended is set if no person has reviewed the plan. The request is then refused with CodeConflict if it would
	// undo the changes of a simultaneous apply.
	Unattended *Unattended `json:"unattended,omitempty"`
	// ExternalAnswers are those of the plan. Without them the server uses its cached answers, or asks again.
	ExternalAnswers []ExternalAnswer `json:"external_answers,omitempty" doc:"those of the plan, if it has any"`
	// Destinations are those of the plan. They keep it valid when another host has become a better choice meanwhile.
	Destinations map[string]string `json:"destinations,omitempty" doc:"the plan's host for each new or moved instance"`
	// Written must be the same as in the request for the plan.
	Written
}

// Unattended lists the revisions that a non-interactive client can't have known about.
type Unattended struct {
	Simultaneous []uint64 `json:"simultaneous" doc:"revisions whose applies hadn't ended when the client read its files"`
}

// SubmitRequest stores a plan for later approval.
type SubmitRequest struct {
	Spec    *Spec    `json:"spec"`
	Base    uint64   `json:"base"`
	Digest  string   `json:"digest"`
	Summary string   `json:"summary" doc:"of the plan, for people"`
	Why     []string `json:"why" doc:"the reasons why it waits, a clause each"`
	Folder  string   `json:"folder,omitempty" doc:"that the spec was read from"`
	// By names the user. It is accepted only from an in-process command; other callers are recorded as authenticated.
	By      string `json:"by,omitempty"`
	Message string `json:"message,omitempty"`
	Commit  string `json:"commit,omitempty"`
	// Provenance says more about Commit.
	Provenance *Provenance `json:"provenance,omitempty"`
}

// Submitted holds the id of a submitted plan.
type Submitted struct {
	ID string `json:"id"`
}

// ExplainRequest asks why an instance is where it is, or where it would go.
type ExplainRequest struct {
	Spec    *Spec  `json:"spec,omitempty"`
	Address string `json:"address"`
	Cached  bool   `json:"cached,omitempty" doc:"use the last observation of the hosts, if any; ignored with a spec"`
}

// DoctorRequest asks for all checks of the hosts in a spec.
type DoctorRequest struct {
	Spec *Spec `json:"spec,omitempty"`
}

// StatusRequest asks for the status of the fleet, compared with a spec.
type StatusRequest struct {
	Spec *Spec `json:"spec,omitempty"`
}

// TakeoverRequest asks to rebuild the record from the stamps on the hosts.
type TakeoverRequest struct {
	Spec *Spec `json:"spec"`
	// Gone lists the addresses of hosts that the operator declares permanently off, or free of this fleet's guests. The
	// declaration is recorded.
	Gone []string `json:"gone,omitempty"`
	// Use names files that their volumes get instead of other ones, by name, path or HOST:PATH. No file is deleted.
	Use []string `json:"use,omitempty"`
	By  string   `json:"by,omitempty"`
}

// CancelRequest stops work: no further operation starts, and with Abort the running ones are asked to
// end too.
type CancelRequest struct {
	Abort bool `json:"abort,omitempty"`
	// Request selects the operations to cancel. On a controller inside a command, an empty id selects all.
	Request string `json:"request,omitempty"`
}

// Error describes why a request failed.
type Error struct {
	Code    string   `json:"code"`
	Message string   `json:"message"`
	Detail  []string `json:"detail,omitempty"`
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Identity describes the process that serves the API.
type Identity struct {
	Version string `json:"version"`
	PID     int    `json:"pid"`
	Command string `json:"command"` // "apply", "server", ...
	Mode    string `json:"mode"`
	Cluster string `json:"cluster"`
	Fleet   string `json:"fleet"`
	Secrets bool   `json:"secrets,omitempty"` // the record has secrets that were sealed with the cluster's key
	Level   uint32 `json:"level,omitempty"`   // the record's feature level, which all members support
	// Stack is the stack that the caller's credential is limited to, if any.
	Stack string `json:"stack,omitempty"`
	// HostStack names the stack that has the hosts. It is set if the fleet has other stacks too.
	HostStack string `json:"host_stack,omitempty"`
	// Addresses lists the members of the cluster as HOST:PORT, separated by commas. Only a server sets it.
	Addresses string `json:"addresses,omitempty" doc:"of the cluster's members, separated by commas"`
}
