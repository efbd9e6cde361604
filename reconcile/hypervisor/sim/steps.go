package sim

import (
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Step is one atomic change of domains and files. It may list objects that were stored again as they were.
type Step struct {
	Cause
	Domains []DomainStep
	Files   []FileStep
}

// Cause says what has changed the world. Work that ends later, such as a migration, has the cause of its beginning.
// Faults have the zero Cause.
type Cause struct {
	Client string    // that has sent a call; see World.OpenAs
	Method string    // of that call
	Sent   time.Time // see WithSendTime
	ByHand bool      // somebody works on the host itself
	// IsDisaster is set if files are destroyed on purpose, as by World.Wipe.
	IsDisaster bool
	// IsWrite is set if the step's only domain has written to its disks.
	IsWrite bool
}

// DomainStep is the new state of a domain. Its Power is "" if it is gone.
type DomainStep struct {
	Host, UUID, Name string
	Address          string // in its stamp
	Power            hypervisor.Power
	Starts           int
	IsEnding         bool // it has noticed its power button
	IsShutOut        bool // see DomainTruth.ShutOut
	Sees             []DiskView
	TPM, Variables   string // the state of its firmware; a write leaves out the variables
}

// FileStep is the new state of a file. Its Host is "" in a shared pool.
type FileStep struct {
	Host, Path string
	Backing    string // without symbolic links
	Layer      Data
	IsGone     bool
}

// Follow reports each step of the world from now on, in order. report runs within a transaction, so it must not call
// the world.
func (w *World) Follow(report func(Step)) {
	w.transact(func(*txn) { w.follower = report })
}

type sendTimeKey struct{}

// WithSendTime returns the context for a call that has been on its way since an earlier time.
func WithSendTime(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, sendTimeKey{}, at)
}

func (c *conn) causeOf(ctx context.Context, method string) Cause {
	sent, ok := ctx.Value(sendTimeKey{}).(time.Time)
	if !ok {
		sent = now()
	}
	return Cause{Client: c.client, Method: method, Sent: sent, ByHand: c.direct}
}

// transactAs is transact with a cause.
func (w *World) transactAs(c Cause, f func(*txn)) {
	w.transact(func(t *txn) { t.runAs(c, f) })
}

// runAs makes a part of a transaction a step of its own.
func (t *txn) runAs(c Cause, f func(*txn)) {
	t.endStep()
	outer := t.w.schedule.cause
	t.w.schedule.cause = c
	f(t)
	t.endStep()
	t.w.schedule.cause = outer
}

// domainRef names a domain that may be gone.
type domainRef struct {
	host *host
	uuid string
}

func (t *txn) noteDomain(h *host, uuid string) {
	if ref := (domainRef{h, uuid}); t.w.follower != nil && !slices.Contains(t.domains, ref) {
		t.domains = append(t.domains, ref)
	}
}

func (t *txn) noteFile(p *pool, name string) {
	if ref := (file{pool: p, name: name}); t.w.follower != nil && !slices.Contains(t.files, ref) {
		t.files = append(t.files, ref)
	}
}

// endStep reports what was changed since the last step. Busy guests whose domains were changed then write.
func (t *txn) endStep() {
	domains, files := t.domains, t.files
	if len(domains)+len(files) == 0 {
		return
	}
	t.domains, t.files = nil, nil
	step := Step{Cause: t.w.schedule.cause}
	for _, ref := range domains {
		step.Domains = append(step.Domains, t.w.describeDomainStep(ref.host, ref.uuid))
	}
	for _, ref := range files {
		step.Files = append(step.Files, t.w.describeFileStep(ref.pool, ref.name))
	}
	t.w.follower(step)
	for i := 0; i < len(domains) && !step.IsWrite; i++ {
		t.letWrite(domains[i].host, domains[i].uuid)
	}
}

func (w *World) describeDomainStep(h *host, uuid string) DomainStep {
	step, d := DomainStep{Host: h.name, UUID: uuid}, h.domains[uuid]
	if d == nil {
		return step
	}
	def := d.currentDef()
	step.Name, step.Address, step.Power, step.Starts = def.Name, def.Stamp.Address, d.Power, d.Starts
	step.IsEnding, step.IsShutOut = !d.ShutdownAt.IsZero() || d.Pressed, h.isShutOut(uuid)
	step.Sees, step.TPM = w.viewDisks(h, d), h.TPMs[tpmKey(def)]
	if at := nvramPath(def); at != "" && !w.schedule.cause.IsWrite {
		variables, _ := w.readVariables(h, at) // Variables that can't be read count as none.
		step.Variables = string(variables)
	}
	return step
}

func (w *World) describeFileStep(p *pool, name string) FileStep {
	step, v := FileStep{Host: p.host, Path: path.Join(p.path, name)}, p.volumes[name]
	if v == nil {
		step.IsGone = true
		return step
	}
	step.Backing, step.Layer = v.BackingPath, v.layer()
	if p.host != "" && v.BackingPath != "" {
		step.Backing = w.host(p.host).resolve(v.BackingPath)
	}
	return step
}

// SetGuestsBusy sets whether the guests of a followed world write to all their disks just before and just after each
// change of their domain. No value is written twice, so data tells its disk and its age.
func (w *World) SetGuestsBusy(busy bool) {
	w.transact(func(*txn) { w.areGuestsBusy = busy })
}

// LetGuestsWrite makes each busy guest write to all its disks now, if it can.
func (w *World) LetGuestsWrite() {
	w.transact(func(t *txn) {
		for _, h := range w.sortedHosts() {
			t.letAllWrite(h)
		}
	})
}

func (t *txn) letAllWrite(h *host) {
	for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
		t.letWrite(h, uuid)
	}
}

// letWrite makes a busy guest write to all its disks at one instant, if it can.
func (t *txn) letWrite(h *host, uuid string) {
	d := h.domains[uuid]
	if !t.w.areGuestsBusy || d == nil {
		return
	}
	disks := writableDisks(d.currentDef())
	if slices.ContainsFunc(disks, func(at string) bool { return t.w.checkWritable(h, d, at) != nil }) {
		return
	}
	t.runAs(Cause{IsWrite: true}, func(t *txn) {
		for _, at := range disks {
			t.w.lastValue++
			t.write(h, d, at, t.w.lastValue)
		}
	})
}
