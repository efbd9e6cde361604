package fencing

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// Record is the replicated record. That of a cluster also implements Members.
type Record interface {
	commit.Record
	Term() uint64
	Changes() <-chan struct{}
}

// Fleet is the controller as a Fencer needs it.
type Fleet interface {
	Connect(ctx context.Context, host *spec.Host) (hypervisor.Host, error)
	Target(host *spec.Host) hypervisor.Target
	// Disconnect ends the calls that are waiting for a host that is off.
	Disconnect(ctx context.Context, host *spec.Host)
	// CheckGain returns an error unless fencing a host would bring a guest back.
	CheckGain(ctx context.Context, host spec.Address) error
	// Evacuate approves the evacuation of fenced hosts, and says for each which guests stay behind.
	Evacuate(ctx context.Context, hosts []spec.Address) (map[spec.Address]string, error)
	// Readmit reads a returning host and removes its stale definitions. It fails if the host may not be used yet.
	Readmit(ctx context.Context, host spec.Address) error
	// CheckClean is Readmit, and also fails if a QEMU there has a disk in Ceph open, or would open another's at boot.
	CheckClean(ctx context.Context, host spec.Address) error
}

// Env holds the dependencies of a Fencer.
type Env struct {
	Record    Record
	Fleet     Fleet
	Switches  hypervisor.Switches  // may be nil
	Blocklist hypervisor.Blocklist // may be nil
	Unseal    func(spec.Secret) (string, error)
	Log       *slog.Logger
	// WasLeaderless reports whether the cluster had no leader for longer than an election takes.
	WasLeaderless func() bool
}

// Fencer fences the hosts of one controller. It is safe for concurrent use.
type Fencer struct {
	env      Env
	machines sync.Map                  // a *machine for each URI
	turns    loops.Locks[string]       // by URI; see withTurn
	lists    loops.Locks[spec.Address] // by host; see withList
	rested   sync.Map                  // by restKey, when that was last done
}

// New returns a Fencer. It starts nothing.
func New(env Env) *Fencer { return &Fencer{env: env} }

// machine is what the loop and an operator's requests share about a host. Whoever has the turn owns it.
type machine struct {
	entered time.Time // when this Fencer last changed its stage
}

// turn is the right to change the stage of one host.
type turn struct {
	*Fencer
	*machine
	host  *spec.Host
	now   state.Fencing // as this turn read or wrote it last
	epoch uint64
	by    string
}

// withTurn calls do when nobody else works on the host's stage.
func (f *Fencer) withTurn(ctx context.Context, h *spec.Host, by string, do func(*turn) error) error {
	unlock, err := f.turns.Lock(ctx, h.URI)
	if err != nil {
		return err
	}
	defer unlock()
	m, _ := f.machines.LoadOrStore(h.URI, &machine{})
	return do(&turn{
		Fencer: f, machine: m.(*machine), host: h, now: f.state().FencingOf(h), epoch: f.env.Record.Term(),
		by: cmp.Or(by, commit.ByController),
	})
}

// holding calls do with a slot of a semaphore.
func holding(ctx context.Context, slots chan struct{}, do func() error) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *Fencer) state() state.State { return f.env.Record.State() }

func (f *Fencer) policy() spec.Fencing { return f.state().Whole().Fencing.WithDefaults() }

// enter commits a step. Its success also shows that this process still leads.
func (t *turn) enter(ctx context.Context, stage state.FenceStage, evidence string) error {
	return t.commit(ctx, state.SetFencing{Stage: stage, Evidence: evidence})
}

// wait records why the host stays in its stage, unless the record says so already.
func (t *turn) wait(ctx context.Context, why string) error {
	if isRecorded(t.now, why) {
		return nil
	}
	return t.commit(ctx, state.SetFencing{Stage: t.now.Stage, Waits: why})
}

func isRecorded(f state.Fencing, why string) bool { return f.Waits == shorten(why) }

func (t *turn) commit(ctx context.Context, c state.SetFencing) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c.Host, c.URI, c.Version, c.Epoch, c.By = t.host.Address, t.host.URI, t.now.Version, t.epoch, t.by
	c.Evidence, c.Waits = shorten(c.Evidence), shorten(c.Waits)
	if c.Stage != t.now.Stage {
		t.entered = time.Now()
	}
	if err := commit.One(ctx, t.env.Record, state.Command{SetFencing: &c}); err != nil {
		return err
	}
	t.now = t.state().FencingOf(t.host)
	t.env.Log.Warn("fencing", "host", t.host.Name, "stage", string(c.Stage), "evidence", c.Evidence, "waits", c.Waits)
	return nil
}

// shorten limits a text for the record.
func shorten(text string) string { return phrase.Truncate(text, 600) }

func refuse(format string, args ...any) error {
	return &state.Refusal{Code: state.WrongPhase, Message: fmt.Sprintf(format, args...)}
}
