package wire

// PlanFormat is the format_version of a plan: major.minor. A reader refuses a major number that it
// doesn't know and ignores fields that it doesn't know.
const PlanFormat = "1.4"

// Plan lists the changes that an apply would make, with their reasons.
type Plan struct {
	FormatVersion string `json:"format_version"`
	Version       string `json:"novaplan_version"` // of the program that computed it
	Mode          string `json:"mode"`             // "real" or "sim"
	Base          uint64 `json:"base"`             // number of the revision it starts from; 0: nothing was ever applied
	Digest        string `json:"digest"`           // digest of the operations; apply refuses if it computes another
	Destroy       bool   `json:"destroy,omitempty"`
	ReadOnly      string `json:"read_only,omitempty"` // why this folder can't apply it; empty when it can

	Changes    []Change    `json:"changes"`
	Unplaced   []Unplaced  `json:"unplaced"`
	Errors     []Message   `json:"errors"`
	Warnings   []Message   `json:"warnings"`
	Operations []Operation `json:"operations"`
	Cancel     []string    `json:"cancel,omitempty"` // ids of operations approved earlier that are withdrawn first
	Hosts      []PlanHost  `json:"hosts"`
	Summary    Summary     `json:"summary"`

	InForce bool `json:"in_force,omitempty" doc:"nothing of the spec can be done, but it is applied already"`

	LeftOut []LeftOut `json:"left_out,omitempty" doc:"hosts that couldn't be read; nothing is decided about them"`

	Outdated []Outdated `json:"outdated,omitempty" doc:"guests that earlier edits have not reached"`
	Rollouts []Rollout  `json:"rollouts,omitempty" doc:"the waves in which guests that share an update limit restart"`

	ExternalAnswers []ExternalAnswer `json:"external_answers,omitempty" doc:"what the external scheduler said"`

	Survival *Survival `json:"survival,omitempty" doc:"the result of the spec's survive block"`
	Balance  *Balance  `json:"balance,omitempty" doc:"of a rebalance"`
	Waves    []Wave    `json:"waves,omitempty" doc:"of a new roll"`

	Text string `json:"text,omitempty" doc:"the plan as novaplan plan prints it, if that was requested"`

	Diagnostics []Diagnostic `json:"diagnostics,omitempty" doc:"warnings about a spec that was sent as files"`
}

// ExternalAnswer is the verdict of an external scheduler on the hosts, for one class of equal instances.
type ExternalAnswer struct {
	ID      string             `json:"id"`
	Reject  map[string]string  `json:"reject,omitempty" doc:"the reason, by host name"`
	Weights map[string]float64 `json:"weights,omitempty" doc:"by host name"`
}

// Change is the planned change of one block instance.
type Change struct {
	Address    string      `json:"address"`
	Name       string      `json:"name,omitempty"` // display name
	Action     string      `json:"action"`
	Verb       string      `json:"verb,omitempty" doc:"what people call it, which is the name of its operation; the wording may change"`
	From       string      `json:"from,omitempty"` // address of the host it leaves
	To         string      `json:"to,omitempty"`   // address of the host it goes to
	Reason     Reason      `json:"reason"`
	Details    []string    `json:"details,omitempty"`
	Attributes []Attribute `json:"attributes,omitempty"`
	Interrupts bool        `json:"interrupts"` // the guest is interrupted
	Bytes      int64       `json:"bytes,omitempty"`
	Operations []string    `json:"operations,omitempty"` // ids
	Placement  *Placement  `json:"placement,omitempty"`

	Texts        []TextDiff `json:"texts,omitempty" doc:"attributes of several lines, compared by line"`
	Weakens      []string   `json:"weakens,omitempty" doc:"for each protection that it weakens, the consequence"`
	Irreversible string     `json:"irreversible,omitempty" doc:"why no later plan can take it back"`
	Anew         bool       `json:"anew,omitempty" doc:"it is created without the data that its address once had"`
	Overcommits  bool       `json:"overcommits,omitempty" doc:"it takes memory that its host lacks; no ratio is written"`

	Facts *Facts `json:"facts,omitempty" doc:"what the details say, for programs"` // read it with KnownFacts
}

// IsBlockEdit reports whether the change is an edit of the spec that causes no work of its own.
func (c *Change) IsBlockEdit() bool {
	return c.Reason.Code == "block-added" || c.Reason.Code == "block-edited" || c.Reason.Code == "block-removed"
}

// TextDiff holds the lines in which two versions of a text differ.
type TextDiff struct {
	Name  string   `json:"name" doc:"of the attribute"`
	Lines []string `json:"lines" doc:"each begins with @ for a position, - if it goes, or + if it comes"`
}

// Reason explains a decision with an enumerated code and a sentence for people.
type Reason struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Attribute is one attribute that differs.
type Attribute struct {
	Name string `json:"name"`
	Old  string `json:"old"`
	New  string `json:"new"`
}

// Placement is how a host was chosen, or why none was.
type Placement struct {
	Host       string       `json:"host,omitempty"`
	Weight     float64      `json:"weight,omitempty"`
	Candidates int          `json:"candidates"` // number of hosts considered
	Rejections []Rejection  `json:"rejections,omitempty"`
	Nearest    *Nearest     `json:"nearest,omitempty"`
	Ranked     []RankedHost `json:"ranked,omitempty"` // in explanations only
	Note       string       `json:"note,omitempty" doc:"in explanations only: why the host isn't the best by weight"`
}

// Rejection counts the hosts that one filter removed.
type Rejection struct {
	Filter  string       `json:"filter"`
	Hosts   int          `json:"hosts"`
	Cause   string       `json:"cause,omitempty" doc:"what is wrong with these hosts, such as short of memory"`
	Example string       `json:"example,omitempty"`
	Reasons []HostReason `json:"reasons,omitempty"` // in explanations only
}

// HostReason is why a filter removed a host.
type HostReason struct {
	Host    string `json:"host"`
	Message string `json:"message"`
}

// Nearest is the rejected host that came closest to fitting.
type Nearest struct {
	Host    string `json:"host"`
	Name    string `json:"name,omitempty"`
	Filter  string `json:"filter"`
	Message string `json:"message"`
}

// RankedHost is a host that passed all filters.
type RankedHost struct {
	Host   string       `json:"host"`
	Weight float64      `json:"weight"`
	Parts  []WeightPart `json:"parts,omitempty"`
}

// WeightPart is one weigher's share: normalized times multiplier.
type WeightPart struct {
	Weigher    string  `json:"weigher"`
	Raw        float64 `json:"raw"`
	Normalized float64 `json:"normalized"`
	Multiplier float64 `json:"multiplier"`
}

// Unplaced is an instance for which no suitable host was found.
type Unplaced struct {
	Address   string     `json:"address"`
	Reason    Reason     `json:"reason"`
	Placement *Placement `json:"placement,omitempty"`
	Source    Source     `json:"source,omitzero"`
}

// Message is an error or a warning.
type Message struct {
	Code    string   `json:"code"`
	Address string   `json:"address,omitempty"`
	Summary string   `json:"summary"`
	Detail  []string `json:"detail,omitempty"`
	Source  Source   `json:"source,omitzero"`
	Blocks  bool     `json:"blocks,omitempty"` // the error blocks the whole plan

	Unreached bool   `json:"unreached,omitempty" doc:"the warning says that something stays other than the spec says"`
	Cluster   string `json:"cluster,omitempty" doc:"the ID of the other cluster that owns the host or the guest"`
}

// Source is a line of the spec.
type Source struct {
	File string `json:"file,omitempty"`
	Line int    `json:"line,omitempty"`
}

// Operation is one unit of work in a plan.
type Operation struct {
	ID       string   `json:"id"`
	Action   string   `json:"action"`
	Instance string   `json:"instance,omitempty"`
	From     string   `json:"from,omitempty"`
	To       string   `json:"to,omitempty"`
	Kind     string   `json:"kind,omitempty"`
	Name     string   `json:"name,omitempty"`     // what people call it, such as "failover"; the wording may change
	Image    string   `json:"image,omitempty"`    // the image that the operation caches
	Volume   string   `json:"volume,omitempty"`   // the volume that the operation concerns
	Snapshot string   `json:"snapshot,omitempty"` // the snapshot that the operation moves
	After    []string `json:"after,omitempty"`    // ids of the operations that must finish first
	Phase    string   `json:"phase,omitempty"`    // empty until it is approved
	Error    string   `json:"error,omitempty"`
	Forced   bool     `json:"forced,omitempty"` // a guest's power was cut, because it didn't shut down in time

	ByHand bool `json:"by_hand,omitempty" doc:"it was cancelled on purpose, so nothing retries it"`

	Unverified bool `json:"unverified,omitempty" doc:"an older backup that was due for it is unread or damaged"`
}

// PlanHost is a host that was considered for the plan. Hosts are listed in spec order.
type PlanHost struct {
	Address   string `json:"address"`
	Name      string `json:"name"`
	Zone      string `json:"zone,omitempty"`
	Mode      string `json:"mode,omitempty"`
	Reachable bool   `json:"reachable"`
	Claimed   bool   `json:"claimed"`
	SeenAgo   int64  `json:"seen_ago_ms,omitempty"` // milliseconds since it was last seen
	Error     string `json:"error,omitempty"`
}

// LeftOut is a host that a plan couldn't read.
type LeftOut struct {
	Address  string `json:"address"`
	Name     string `json:"name"`
	Spoke    string `json:"spoke,omitempty" doc:"what gave a sign of life: libvirt, or something at its address"`
	TimedOut string `json:"timed_out,omitempty" doc:"the timeout that passed: connect, read or measure"`
	Serviced bool   `json:"serviced,omitempty" doc:"a drain or a roll has emptied it, so it may well be off"`
}

// Summary holds the totals of a plan.
type Summary struct {
	Create    int   `json:"create"`
	Terminate int   `json:"terminate"`
	Live      int   `json:"migrate_live"`
	Cold      int   `json:"migrate_cold"`
	Evacuate  int   `json:"evacuate"`
	Change    int   `json:"change"`
	Restart   int   `json:"restart"`
	Interrupt int   `json:"interrupt"` // guests that are interrupted
	Unplaced  int   `json:"unplaced"`
	Hosts     int   `json:"hosts"`
	Instances int   `json:"instances"` // instances in the spec
	Existing  int   `json:"existing"`  // instances before the apply
	Unseen    int   `json:"unseen_hosts"`
	Seconds   int   `json:"estimate_seconds,omitempty"`
	Bytes     int64 `json:"bytes,omitempty"`

	Rebuild       int `json:"rebuild"` // instances that get a new root disk
	DeleteVolumes int `json:"delete_volumes"`
	LostDisks     int `json:"lost_disks"` // disks that are replaced or trashed, with or without their instance
}

// Migrations counts instances that go to another host.
func (s Summary) Migrations() int { return s.Live + s.Cold + s.Evacuate }

// Empty reports whether carrying the plan out would do nothing.
func (p *Plan) Empty() bool {
	return len(p.Changes) == 0 && len(p.Operations) == 0 && len(p.Cancel) == 0
}

// Incomplete reports whether a host that should be in service was left out, so that more may have to change.
func (p *Plan) Incomplete() bool {
	unseen := p.Summary.Unseen
	for _, h := range p.LeftOut {
		if h.Serviced {
			unseen--
		}
	}
	return unseen > 0
}

// Blocked reports whether the plan has errors or unplaced instances.
func (p *Plan) Blocked() bool { return len(p.Errors) > 0 || len(p.Unplaced) > 0 }

// LeftAsTheyAre returns the addresses that differ from the spec although the plan has neither a change nor an error
// for them, such as guests that are frozen, missing or off. A fenced host stands for the guests that wait for it, and
// "" for those on the hosts of a roll, which the plan hasn't looked at.
func (p *Plan) LeftAsTheyAre() (addresses []string) {
	for _, m := range p.Warnings {
		if m.Unreached || m.Code == "rolling" {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// Refused returns the errors that block the whole plan.
func (p *Plan) Refused() []Message {
	var out []Message
	for _, m := range p.Errors {
		if m.Blocks {
			out = append(out, m)
		}
	}
	return out
}
