package simulation

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// gate is a driver that can hold calls back. It models a socket buffer: a paused member's calls are delivered when it
// resumes, even if another member leads by then.
type gate struct {
	world  *sim.World
	member string
	// done is called after each change on a host. If it returns true, the reply is lost.
	done func(host, method string) bool
	// sending is called before a file is deleted or a domain defined, and its result once that has had an answer.
	sending func(host, subject string) (answered func())
	// reach is called at each of roundPoints and layerPoints, with the UUID of the guest.
	reach           func(ctx context.Context, guest, point string)
	unrecorded      *sync.Map
	lateAttachments *sync.Map

	mu   sync.Mutex
	open chan struct{} // closed while calls pass
	held int           // calls that were held and delivered later
}

func newGate(s *simulation, member string) *gate {
	g := &gate{
		world: s.world, member: member, done: s.silenceIfTripped, sending: s.noteCall, unrecorded: &s.unrecorded,
		lateAttachments: &s.lateAttachments, open: make(chan struct{}),
	}
	close(g.open)
	return g
}

// Open opens a host behind the gate.
func (g *gate) Open(_ context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := g.world.OpenAs(g.member, target)
	if err != nil {
		return nil, err
	}
	return gatedHost{Host: h, Prober: h.(hypervisor.Prober), Leases: h.(hypervisor.Leases), gate: g, name: target.Name}, nil
}

// hold blocks calls until release is called.
func (g *gate) hold() {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.open:
		g.open = make(chan struct{})
	default:
	}
}

func (g *gate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.open:
	default:
		close(g.open)
	}
}

// pass runs a call now, or when the gate opens. A held call is delivered even if its caller stops waiting.
func pass[T any](ctx context.Context, g *gate, method string, call func(context.Context) (T, error)) (T, error) {
	g.mu.Lock()
	open := g.open
	g.mu.Unlock()
	select {
	case <-open:
		return call(ctx)
	default:
	}
	type answer struct {
		value T
		err   error
	}
	answers, held := make(chan answer, 1), sim.WithSendTime(context.WithoutCancel(ctx), time.Now())
	go func() {
		<-open
		g.mu.Lock()
		g.held++
		g.mu.Unlock()
		v, err := call(held)
		answers <- answer{v, err}
	}()
	select {
	case a := <-answers:
		return a.value, a.err
	case <-ctx.Done():
		var none T
		return none, fmt.Errorf("%s: %w: %w", method, hypervisor.ErrUnknown, ctx.Err())
	}
}

// do is pass for calls that return only an error. The host may go silent right after executing the call.
func (h gatedHost) do(ctx context.Context, method string, call func(context.Context) error) error {
	_, err := pass(ctx, h.gate, method, func(ctx context.Context) (struct{}, error) { return struct{}{}, call(ctx) })
	if err == nil && h.gate.done(h.name, method) {
		return fmt.Errorf("%s: %s: %w: it fell silent", h.name, method, hypervisor.ErrUnknown)
	}
	return err
}

// doTo is do for a call that outsiders keep clear of. Its subject is the path of a file or the UUID of a domain.
func (h gatedHost) doTo(ctx context.Context, subject, method string, call func(context.Context) error) error {
	answered := h.gate.sending(h.name, subject)
	err := h.do(ctx, method, call)
	if err == nil || errors.Is(err, hypervisor.ErrNotFound) {
		answered()
	}
	return err
}

// late returns how many calls were held and delivered later.
func (g *gate) late() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held
}

// gatedHost is a host behind a gate. Reads aren't held, because a late read has no effect once its caller has left.
type gatedHost struct {
	hypervisor.Host
	hypervisor.Prober
	hypervisor.Leases
	gate *gate
	name string
}

func (h gatedHost) Unwrap() hypervisor.Host { return h.Host }

func (h gatedHost) DefineDomain(ctx context.Context, def hypervisor.Definition) error {
	return h.doTo(ctx, def.UUID, "DefineDomain", func(ctx context.Context) error { return h.Host.DefineDomain(ctx, def) })
}

func (h gatedHost) SetFilters(ctx context.Context, uuid string, nics []hypervisor.NIC) error {
	return h.do(ctx, "SetFilters", func(ctx context.Context) error { return h.Host.SetFilters(ctx, uuid, nics) })
}

func (h gatedHost) DropFilters(ctx context.Context, uuid string) error {
	return h.do(ctx, "DropFilters", func(ctx context.Context) error { return h.Host.DropFilters(ctx, uuid) })
}

func (h gatedHost) SetStamp(ctx context.Context, uuid string, stamp hypervisor.Stamp) error {
	return h.do(ctx, "SetStamp", func(ctx context.Context) error { return h.Host.SetStamp(ctx, uuid, stamp) })
}

func (h gatedHost) StartDomain(ctx context.Context, uuid string) error {
	return h.do(ctx, "StartDomain", func(ctx context.Context) error { return h.Host.StartDomain(ctx, uuid) })
}

func (h gatedHost) ShutdownDomain(ctx context.Context, uuid string) error {
	return h.do(ctx, "ShutdownDomain", func(ctx context.Context) error { return h.Host.ShutdownDomain(ctx, uuid) })
}

func (h gatedHost) DestroyDomain(ctx context.Context, uuid string) error {
	return h.do(ctx, "DestroyDomain", func(ctx context.Context) error { return h.Host.DestroyDomain(ctx, uuid) })
}

func (h gatedHost) UndefineDomain(ctx context.Context, uuid string) error {
	return h.doTo(ctx, uuid, "UndefineDomain", func(ctx context.Context) error { return h.Host.UndefineDomain(ctx, uuid) })
}

func (h gatedHost) ResumeDomain(ctx context.Context, uuid string) error {
	return h.do(ctx, "ResumeDomain", func(ctx context.Context) error { return h.Host.ResumeDomain(ctx, uuid) })
}

func (h gatedHost) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	return h.doTo(ctx, path.Join(pool.Path, name), "DeleteVolume", func(ctx context.Context) error {
		return h.Host.DeleteVolume(ctx, pool, name)
	})
}

func (h gatedHost) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	v, err := pass(ctx, h.gate, "CreateVolume", func(ctx context.Context) (hypervisor.Volume, error) {
		return h.Host.CreateVolume(ctx, pool, spec)
	})
	at := path.Join(pool.Path, spec.Name)
	if _, missing := h.gate.world.ReadFile(h.name, at); missing != nil && errors.Is(err, hypervisor.ErrUnknown) {
		h.gate.unrecorded.Store(at, true)
	}
	return v, err
}

func (h gatedHost) DeleteSnapshot(ctx context.Context, at string) error {
	return h.doTo(ctx, at, "DeleteSnapshot", func(ctx context.Context) error { return h.Host.DeleteSnapshot(ctx, at) })
}

func (h gatedHost) Migrate(
	ctx context.Context, uuid string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	return h.do(ctx, "Migrate", func(ctx context.Context) error { return h.Host.Migrate(ctx, uuid, req, progress) })
}

func (h gatedHost) AttachDisk(ctx context.Context, uuid string, disk hypervisor.Disk) error {
	err := h.do(ctx, "AttachDisk", func(ctx context.Context) error { return h.Host.AttachDisk(ctx, uuid, disk) })
	if errors.Is(err, hypervisor.ErrUnknown) {
		h.gate.lateAttachments.Store(attachment{uuid, disk.Path}, true)
	}
	return err
}

func (h gatedHost) DetachDisk(ctx context.Context, uuid, file string) error {
	return h.do(ctx, "DetachDisk", func(ctx context.Context) error { return h.Host.DetachDisk(ctx, uuid, file) })
}

func (h gatedHost) PivotDisk(ctx context.Context, uuid string, m hypervisor.Mirror) error {
	return h.do(ctx, "PivotDisk", func(ctx context.Context) error { return h.Host.PivotDisk(ctx, uuid, m) })
}

func (h gatedHost) RepointDisks(ctx context.Context, uuid string, files []hypervisor.DiskRename) error {
	return h.do(ctx, "RepointDisks", func(ctx context.Context) error { return h.Host.RepointDisks(ctx, uuid, files) })
}

func (h gatedHost) SetClaim(ctx context.Context, claim hypervisor.Claim) error {
	return h.do(ctx, "SetClaim", func(ctx context.Context) error { return h.Host.SetClaim(ctx, claim) })
}
