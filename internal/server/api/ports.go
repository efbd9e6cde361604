package api

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/sso"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

// DefaultRequestMemory is the default of Ports.RequestMemory.
const DefaultRequestMemory = budget.DefaultBytes

// Ports are the dependencies of a Handler. Planner is required. A route that needs a nil port is refused, usually with
// CodeReadOnly.
type Ports struct {
	Planner   Planner
	Executor  Executor
	Inspector Inspector
	Consoles  Consoles
	Record    Record  // if nil, only plans can be written
	Members   Members // nil if the record isn't replicated
	Sealer    Sealer  // if nil, callers seal their secrets themselves
	Keys      Keys    // if nil, the keys of secrets aren't checked

	// Auth identifies callers. The default accepts the record's tokens and the identity of the connection, but no
	// certificates.
	Auth *auth.Authenticator
	// Leader returns the leader's address and whether this member is the leader. If nil, this member always leads.
	Leader func() (address string, self bool)
	// Verify confirms that this member still leads and has applied every acknowledged write. It may be nil.
	Verify func(ctx context.Context) error
	// LastContact returns the time since the leader was last heard from, or -1 if it never was. It may be nil.
	LastContact func() time.Duration
	// IsCatchingUp reports whether there is a leader and this member still lacks entries that were committed while it
	// was offline. It may be nil.
	IsCatchingUp func() bool
	// Forward sends HTTPS requests to the address that Leader returns, authenticated as this member.
	Forward http.RoundTripper
	// Shared is set if many clients use this controller, so a cancellation affects only one request. Otherwise the
	// controller runs inside a command and executes one apply at a time, and its routes wait for the first request.
	Shared bool
	// RequestMemory is how many bytes the requests in flight may use together. Zero means DefaultRequestMemory.
	RequestMemory int64
	// Page configures the sessions and links of browsers.
	Page Page
	// SignOn returns the identity provider through which people log in, or nil if there is none. It may be nil.
	SignOn func() *sso.Provider

	// Folder returns the status of the watched folder, or nil if none is watched. It may be nil.
	Folder func() *wire.Folder
	// OverriddenSettings returns the settings in this member's configuration that the record overrides. It may be nil.
	OverriddenSettings func() []wire.OverriddenSetting
	// DriftStatus returns the findings of the drift controller, or false if none runs here. It may be nil.
	DriftStatus func() (drift.Status, bool)
	// Servers returns the members, and the outlook if there is one. It is nil without a server.
	Servers func() ([]attention.Member, *attention.Outlook)
	// Tasks lists the background tasks. It may be nil.
	Tasks TaskLister
	// LastObservation returns the hosts as last observed, or nil if this member doesn't observe them. It may be nil.
	LastObservation func() *observed.Fleet
	// UsageHistory returns what an instance or a host's guests have used in a span that ends now. It may be nil.
	UsageHistory func(spec.Address, time.Duration) wire.UsageHistory
	// SetPower changes the state of an instance as an OpenStack or EC2 client does. It may be nil.
	SetPower func(ctx context.Context, by auth.Caller, request string, instance spec.Address, to spec.Power) error
	// TryInFolder evaluates the watched folder as it would be after a change. Calls never overlap. It may be nil.
	TryInFolder func(context.Context, whatif.Change) (FolderTrial, error)
	// EvaluateUpload evaluates the files of a request, within limits and without access to any others. It may be nil.
	EvaluateUpload func(context.Context, Upload) (*Evaluated, error)
	// CheckEvaluated returns the errors that the language finds in a spec that came evaluated. catalog has what stacks
	// share, or is nil. The port may be nil if only the controller's own user can reach it.
	CheckEvaluated func(ctx context.Context, s, catalog *spec.Spec) []wire.Diagnostic
	// FolderSpec returns the last valid spec of the watched folder, sealed, or nil if there is none. It may be nil.
	FolderSpec func() (*spec.Spec, error)
	// FolderDiffers reports whether that spec differs from the one in force. It is called often, and may be nil.
	FolderDiffers func(state.State) bool
	// PlanText formats a plan as the command line does. If it is nil, plans have no text.
	PlanText func(*wire.Plan, PlanTextOptions) string

	Log      *slog.Logger // may be nil
	Identity wire.Identity
	ReadOnly string // why nothing can be applied; shown in plans
	// OnPanic is called with the value and stack of a panic in a request, which then fails. It may be nil.
	OnPanic func(value any, stack []byte)
}

// PlanTextOptions shape the text of a plan.
type PlanTextOptions struct {
	Wide     bool // one row for each change, with all its details
	Chosen   bool // targets or exclusions limited the plan
	Parallel int  // concurrent migrations
}

func (p Ports) withDefaults() Ports {
	if p.LastObservation == nil {
		p.LastObservation = func() *observed.Fleet { return nil }
	}
	if p.SignOn == nil {
		p.SignOn = func() *sso.Provider { return nil }
	}
	if p.Leader == nil {
		p.Leader = func() (string, bool) { return "", true }
	}
	if p.Verify == nil {
		p.Verify = func(context.Context) error { return nil }
	}
	if p.LastContact == nil {
		p.LastContact = func() time.Duration { return 0 }
	}
	if p.IsCatchingUp == nil {
		p.IsCatchingUp = func() bool { return false }
	}
	if p.Auth == nil {
		p.Auth = &auth.Authenticator{Tokens: p.Planner.State}
	}
	if p.RequestMemory == 0 {
		p.RequestMemory = DefaultRequestMemory
	}
	if p.Log == nil {
		p.Log = slog.New(slog.DiscardHandler)
	}
	return p
}

// Record is the replicated state. Routes use it to wait for changes and to write everything other than plans, such as
// tokens, settings and notes.
type Record interface {
	State() state.State
	// Changes returns a channel that is closed at the next change of the record.
	Changes() <-chan struct{}
	Propose(ctx context.Context, c state.Command) (state.Result, error)
}

// Members manages the cluster's membership and archives.
type Members interface {
	Members(ctx context.Context) ([]wire.Member, error)
	RemoveMember(ctx context.Context, id string) error
	// TransferLeadership makes the member id the leader, or the most suitable member if id is empty.
	TransferLeadership(ctx context.Context, id string) error
	// Save writes a checksummed archive of the record.
	Save(ctx context.Context, w io.Writer) (wire.Snapshot, error)
	// Restore replaces the record with the one in an archive.
	Restore(ctx context.Context, r io.Reader) error
}

// Keys identifies the keys that secrets were sealed with. It never reveals a secret.
type Keys interface {
	// SealedBy returns the name of each secret's key, or "" for a secret that no available key opens.
	SealedBy(secrets []spec.Secret) ([]string, error)
}

// Sealer seals secrets with the cluster's key.
type Sealer interface {
	Seal(plain string) (spec.Secret, error)
}

// SealFunc is a function as a Sealer.
type SealFunc func(plain string) (spec.Secret, error)

// Seal calls f.
func (f SealFunc) Seal(plain string) (spec.Secret, error) { return f(plain) }

// KeyLoader is an optional interface of a Sealer that reads its key for each text. WithKey reads it once, for many.
type KeyLoader interface {
	WithKey() (Sealer, error)
}

// Planner observes the fleet and computes plans. A nil spec stands for the one in force.
type Planner interface {
	// State returns the record.
	State() state.State
	// Observe reads the current state of the hosts.
	Observe(ctx context.Context, desired *spec.Spec) (*observed.Fleet, error)
	// Plan observes the hosts and computes a plan. It writes nothing.
	Plan(ctx context.Context, desired *spec.Spec, opts plan.Options) (*plan.Plan, *observed.Fleet, error)
	// Explain explains the placement of one instance. It returns nil for an unknown address.
	Explain(ctx context.Context, desired *spec.Spec, address spec.Address) (*planner.Explanation, error)
}

// Executor carries plans out.
type Executor interface {
	// Approve commits a reviewed plan, or reports that it is stale.
	Approve(ctx context.Context, a planner.Approval) (planner.Approved, error)
	// Submit stores a plan until it is approved or dropped, and returns its id.
	Submit(ctx context.Context, s planner.Submitted) (string, error)
	// Follow delivers the progress of operations until ctx ends. It may drop reports but never reorders them.
	Follow(ctx context.Context) <-chan planner.Progress
	// AwaitOperations waits until each of the operations has ended or can't start.
	AwaitOperations(ctx context.Context, ids []string) error
	// Halt starts no further operation; Abort asks the running ones to end too.
	Halt()
	Abort()
}

// ParkedOperations is an optional interface of an Executor that sets operations aside to retry them later.
type ParkedOperations interface {
	// ParkedCause returns the error with which an open operation was last set aside, or nil.
	ParkedCause(id string) error
}

// RollingMaintenance is an optional interface of an Executor that takes the steps of rolling maintenance.
type RollingMaintenance interface {
	AdvanceRoll(ctx context.Context, req planner.RollRequest) (planner.RollResult, error)
}

// Fencer is an optional interface of an Executor that switches hosts off and on.
type Fencer interface {
	Fence(ctx context.Context, req planner.FenceRequest) error
	Unfence(ctx context.Context, req planner.FenceRequest) error
}

// Inspector checks hosts and rebuilds a lost record.
type Inspector interface {
	Doctor(ctx context.Context, desired *spec.Spec) ([]planner.Check, error)
	Takeover(ctx context.Context, desired *spec.Spec, gone []spec.Address, by string, use ...string) error
}

// Consoles connects to serial ports and displays.
type Consoles interface {
	// Console copies between rw and the instance's serial port until either ends.
	Console(ctx context.Context, address spec.Address, rw io.ReadWriter, force bool) error
	// ConsoleLog returns up to limit bytes from the end of the instance's serial output.
	ConsoleLog(ctx context.Context, address spec.Address, limit int64) ([]byte, error)
	// Display copies between rw and the instance's VNC server until either ends.
	Display(ctx context.Context, address spec.Address, rw io.ReadWriter) error
	// SPICE copies between rw and one channel of the instance's SPICE server until either ends.
	SPICE(ctx context.Context, address spec.Address, rw io.ReadWriter) error
	// HasSPICE reports whether the instance serves SPICE in addition to VNC.
	HasSPICE(ctx context.Context, address spec.Address) (bool, error)
}

// Guests is an optional interface of a Planner that can ask guests for their IP addresses. The result is keyed by
// instance UUID.
type Guests interface {
	GuestAddresses(ctx context.Context, skip func(*state.Instance) bool) map[string][]planner.GuestAddress
}

// UsageMeter is an optional interface of a Planner that knows what guests use, by the address of an instance or host.
type UsageMeter interface {
	Usage(ctx context.Context) map[string]*wire.Usage
}

// UsageSampler is an optional interface of a Planner that returns its latest samples, and contacts no host for that.
type UsageSampler interface {
	SampledUsage() map[string]*wire.Usage
}

// Pools is an optional interface of a Planner that can say what fills the pools.
type Pools interface {
	// PoolUsage reads the pool and the host with these names, or all for "".
	PoolUsage(ctx context.Context, pool, host string) ([]planner.PoolUsage, error)
}

// Trash is an optional interface of a Planner that can list and empty the trash.
type Trash interface {
	// Trash lists the items in the trash.
	Trash(ctx context.Context) ([]planner.TrashItem, error)
	// EmptyTrash deletes items before they expire, on a user's confirmation.
	EmptyTrash(ctx context.Context, e planner.PurgeRequest) (planner.PurgeResult, error)
}
