package operation

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// Prospect is what an open operation has built towards its result.
type Prospect struct {
	// Result is the instance as the operation would leave it. It is nil if no domain can have been given that yet.
	Result *state.Instance
	// Filled is set if the committed steps prove that the disks of Result were complete.
	Filled bool
	Files  []journal.File
	// Doomed are the files whose deletion went unanswered, and may still take effect.
	Doomed []disk.Ref
	// GivenUp are the files that the operation had come to delete, whether or not it has sent the call.
	GivenUp []disk.Ref
}

// addDeletions sets Doomed and GivenUp.
func (p *Prospect) addDeletions(r *Runner) {
	add := func(at disk.Ref, isGivenUp bool) {
		if r.journal().MayBeDeleted(at) {
			p.Doomed = append(p.Doomed, at)
		} else if isGivenUp {
			p.GivenUp = append(p.GivenUp, at)
		}
	}
	for _, f := range p.Files {
		add(f.Ref, f.Stage != journal.Current && r.isBeingUndone())
	}
	if r.op.Action != state.Migrate || r.op.Kind.FromDead() {
		return
	}
	for _, d := range r.inst.Disks {
		add(r.refOf(r.op.From, d),
			r.isCommitted(state.StepMoved) && r.journal().IsCopied(d) && !r.env.Record.State().TrashesAtSource(&r.op, r.inst, d))
	}
}

// ProspectOf reads the committed steps of an operation.
func ProspectOf(env *Env, op state.Operation) (p Prospect, err error) {
	r, err := NewRunner(env, op, ResumedRun, nil)
	if err != nil {
		return p, err
	}
	p.Files, p.Filled = r.journal().Files(), true
	p.addDeletions(r)
	switch {
	case op.Action == state.Migrate && (len(r.journal().Attempts()) > 0 || !r.inst.NeedsCopy() || r.isCommitted("define")):
		p.Result = new(r.migratedInstance())
		p.Filled = r.inst.NeedsCopy() && r.hasCompleteCopy() ||
			slices.ContainsFunc([]string{"define", journal.StepLanded, state.StepMoved}, r.isCommitted)
	case op.Action == state.MoveDisks:
		p.Result = r.withMovedDisks()
	case op.Action == state.Resize && r.isCommitted("define"):
		p.Result = r.resizedInstance()
	case op.Action == state.Create: // An undo may have sent deletions.
		p.Result, p.Filled = r.inst, r.isCommitted("define") && r.journal().UndoCause() == nil && op.Phase != state.Revoking
	case op.Action.ExchangesDisks() && r.isCommitted("cut"), op.Action == state.Adopt, op.Action == state.Attach:
		p.Result = r.inst
	}
	return p, nil
}

// Repair acts on the domains of an instance that has no operation; see package resolve. Every method can be repeated.
// It is not safe for concurrent use.
type Repair struct{ r *Runner }

// NewRepair returns a Repair that gives a recorded instance the host and the disks of in.
func NewRepair(env *Env, in *state.Instance, epoch uint64) (Repair, error) {
	r, err := NewRunner(env, state.Operation{
		Action: state.RecreateDomain, Instance: in.Address, To: in.Host, Epoch: epoch, Request: "resolve",
	}, ResumedRun, nil)
	if err == nil {
		r.inst = new(*in)
	}
	return Repair{r}, err
}

// Open returns a host for reading.
func (x Repair) Open(ctx context.Context, host spec.Address) (hypervisor.Host, error) {
	return x.r.host(ctx, host)
}

// Claim verifies leadership and the claim on a host, and returns the host for making changes.
func (x Repair) Claim(ctx context.Context, host spec.Address) (hypervisor.Host, error) {
	if err := x.r.base.CheckLeader(); err != nil {
		return nil, err
	}
	x.r.base.DoubtClaims()
	return x.r.claimedHost(ctx, host)
}

// ReadVolume describes a file.
func (x Repair) ReadVolume(ctx context.Context, f state.HostedDisk) (hypervisor.Volume, error) {
	return x.r.access().DescribeDisk(ctx, disk.At(f.Host, f.Pool, f.Disk.Path), f.Disk)
}

// FindOverlay returns the overlay on a disk that a guest without a domain may have used last, or "". isPulled is set
// for a layer that no longer stands on the disk.
func (x Repair) FindOverlay(ctx context.Context, in state.Instance, d state.Disk) (top string, isPulled bool) {
	alone := in
	alone.Disks = []state.Disk{d}
	found, _ := errors.AsType[overlayError](x.r.checkNoOverlay(ctx, &in, &alone))
	return found.top, found.isPulled
}

// ShutOut fails unless a fenced host can never again write to the instance's disks.
func (x Repair) ShutOut(ctx context.Context, host spec.Address) error { return x.r.shutOut(ctx, host) }

// PowerOff cuts the power of the domain on a host, and waits until it is off.
func (x Repair) PowerOff(ctx context.Context, host spec.Address) error {
	return x.r.destroyDomain(ctx, host, x.r.inst.Generation)
}

// Remove removes the domain on a host, and verifies that it is gone.
func (x Repair) Remove(ctx context.Context, host spec.Address) error {
	return x.r.removeDomain(ctx, host, x.r.inst.Generation)
}

// Start starts or resumes the guest.
func (x Repair) Start(ctx context.Context) error { return x.r.bootOn(ctx, x.r.inst.Host) }

// Define defines the domain. An adopted guest's document gets the renames, and is read from the host from, if any.
func (x Repair) Define(ctx context.Context, from spec.Address, renames []hypervisor.DiskRename) error {
	r := x.r
	def, err := r.definitionWithSetup(ctx, r.inst)
	if err := cmp.Or(err, r.openRawPools(ctx, r.inst.Host, r.inst)); err != nil {
		return err
	}
	if r.inst.Found != nil {
		def.Renames = append(renames, def.Renames...)
	}
	if r.inst.Found != nil && from != "" {
		r.op.From = from
		exported, err := r.exportDomain(ctx)
		if err != nil {
			return err
		}
		def.Found = exported.Document
	}
	h, err := x.Claim(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	return h.DefineDomain(ctx, def)
}

// FetchFirmware copies the UEFI variables of the domain on another host, unless the instance's host has some.
func (x Repair) FetchFirmware(ctx context.Context, from spec.Address) error {
	has, err := x.r.firmware().DownloadVariables(ctx, x.r.inst.Host, x.r.inst.Generation)
	if err != nil || slices.ContainsFunc(has, func(b byte) bool { return b != 0 }) {
		return err
	}
	x.r.op.From = from
	return x.r.firmware().CopyVariables(ctx)
}

// WriteConfigDrive creates a config drive that is missing.
func (x Repair) WriteConfigDrive(ctx context.Context, drive state.Disk) error {
	return x.r.writeDestConfigDrive(ctx, drive)
}

// DeleteConfigDrive deletes the config drive of a discarded copy, so that no late migration can use its disks.
func (x Repair) DeleteConfigDrive(ctx context.Context, f state.HostedDisk) error {
	return x.r.passGate(ctx, disk.At(f.Host, f.Pool, f.Disk.Path))
}

// NameCopy returns disk i with a path in its pool that no file has had.
func (x Repair) NameCopy(i int) state.Disk {
	d := x.r.inst.Disks[i]
	d.Format = x.r.inst.PoolOf(d).Traits().Format
	name := disk.WithFormat(x.r.journal().NewName(i, hostwork.NewToken()), d.Format)
	d.Path = x.r.refOf(x.r.inst.Host, d).Sibling(name).Path()
	return d
}

// CheckRoom fails if the pool of a disk lacks room for a copy of it that has grown by some bytes.
func (x Repair) CheckRoom(ctx context.Context, d state.Disk, more int64) error {
	needed, free, err := x.r.measureRoomBeside(ctx, x.r.refOf(x.r.inst.Host, d), []state.Disk{d}, more)
	if err == nil && needed > free {
		return hypervisor.ErrNoSpace
	}
	return err
}

// CreateEmpty creates the file that a disk is to be copied into. No journal has it, so the trash must.
func (x Repair) CreateEmpty(ctx context.Context, d state.Disk) error {
	r := *x.r
	r.inst = new(*r.inst)
	r.inst.Disks = []state.Disk{d}
	return r.createLike(ctx, r.refOf(r.inst.Host, d), hypervisor.Volume{Format: d.Format, Bytes: d.Bytes})
}
