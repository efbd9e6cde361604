package hostwork

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Guest is an Access for work on one instance.
type Guest struct {
	Access
	// Instance is the instance as the work sees it. An operation's may already have the disks that it is to get.
	Instance *state.Instance
	// Recorded returns the instance as the record has it now, and Address its address there, which a revision may
	// change at any time.
	Recorded func() (*state.Instance, bool)
	Address  func() spec.Address
	// SendDeletion calls send, which deletes a file. It may first commit that the file can vanish.
	SendDeletion func(ctx context.Context, at disk.Ref, send func() error) error
	// TakesLiveDisks is set if the work takes the recorded files for the ones that an adopted guest runs on.
	TakesLiveDisks bool
}

// For returns the access to a recorded instance, for work that is no operation. Once the instance is renamed or
// replaced, the work finds it no longer.
func (a *Access) For(in *state.Instance) Guest {
	record := a.Record
	return Guest{
		Access: *a, Instance: in,
		Recorded: func() (*state.Instance, bool) {
			now, ok := record.State().Instances.Get(string(in.Address))
			return now, ok && now.UUID == in.UUID
		},
		Address:      func() spec.Address { return in.Address },
		SendDeletion: func(_ context.Context, _ disk.Ref, send func() error) error { return send() },
	}
}

// CheckStamp fails if the domain is not this instance's, or is ahead of the record.
func (g *Guest) CheckStamp(d hypervisor.Domain, maxGeneration uint64, address spec.Address) error {
	switch s := d.Stamp; {
	case s == nil || s.Cluster == "":
		return fmt.Errorf("%w: domain %s on %s has no stamp of novaplan", ErrForeign, d.Name, g.HostName(address))
	case s.Cluster != g.Cluster:
		return fmt.Errorf("%w: domain %s on %s belongs to cluster %s (fleet %q)",
			ErrForeign, d.Name, g.HostName(address), s.Cluster, s.Fleet)
	case s.Instance != g.Instance.UUID:
		return fmt.Errorf("%w: domain %s on %s is stamped as instance %s",
			ErrForeign, d.Name, g.HostName(address), s.Instance)
	case s.Generation > maxGeneration && !mutant.IgnoreHigher:
		return fmt.Errorf("%w: domain %s on %s has generation %d, the record knows %d",
			ErrAhead, d.Name, g.HostName(address), s.Generation, maxGeneration)
	}
	return nil
}

// PauseStartingUp is the reason for which libvirt shows a domain as paused while it starts.
const PauseStartingUp = "starting_up"

// IsInTransition reports whether libvirt is starting the domain or saving its memory. It shows as paused meanwhile.
func IsInTransition(d *hypervisor.Domain) bool {
	return d != nil && d.Power == hypervisor.PowerPaused && (d.PauseReason == PauseStartingUp || d.PauseReason == "save")
}

// CheckDisksInUse fails if a domain on the instance's recorded host has other disks than the record and this work
// give it.
func (g *Guest) CheckDisksInUse(ctx context.Context, address spec.Address, d *hypervisor.Domain) error {
	in, ok := g.Recorded()
	if !ok || in.Host != address || d.Next == nil && in.HasDisks(d.Disks) {
		return nil
	}
	use := state.DisksInUse{Defined: d.Disks}
	if d.Power.Active() {
		use.Live = d.Disks
	}
	if d.Next != nil {
		use.Defined = d.Next.Disks
	}
	var err error
	use.Backing, err = g.readBackingIfReplaced(ctx, in, use)
	if err != nil {
		return err
	}
	others := g.Record.State().OtherDisks(in, use)
	if len(others) == 0 && in.Found != nil && g.TakesLiveDisks {
		// The record follows it only between operations.
		others = g.Record.State().OtherDisks(in, state.DisksInUse{Live: d.Disks, Backing: use.Backing})
	}
	for _, o := range others {
		isOurs := in.IsOwnFile(o.Used) && !o.Overlaid || slices.ContainsFunc(g.Instance.Disks, func(d state.Disk) bool {
			return d.Path == o.Used
		})
		if !isOurs && (o.Used != "" || o.Overlaid || len(others) == 1) {
			return fmt.Errorf("%w: domain %s on %s %s; `novaplan plan` shows how to go on",
				ErrOtherDisks, d.Name, g.HostName(address), o)
		}
	}
	return nil
}

// readBackingIfReplaced returns the backing files of an instance's domain if that has a file which neither the record
// nor this work gives it.
func (g *Guest) readBackingIfReplaced(
	ctx context.Context, in *state.Instance, use state.DisksInUse,
) ([]string, error) {
	known := slices.Concat(in.Disks, g.Instance.Disks)
	if !slices.ContainsFunc(slices.Concat(use.Defined, use.Live), func(file string) bool {
		return !slices.ContainsFunc(known, func(d state.Disk) bool { return d.Path == file })
	}) {
		return nil, nil
	}
	h, err := g.Host(ctx, in.Host)
	if err != nil {
		return nil, err
	}
	files, err := h.BackingFiles(ctx, in.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) { // A migration has taken the domain away meanwhile.
		err = nil
	}
	return files, err
}

// DeleteUnused deletes a file through h, unless the instance's active domain or any other domain of its host uses it.
func (g *Guest) DeleteUnused(ctx context.Context, h hypervisor.Host, at disk.Ref) error {
	f := &disk.Target{Through: disk.Viewer{Name: g.HostName(at.Host), Host: h}, Pool: at.Pool, Name: at.Name}
	batch := disk.Gate{Owner: g.Instance.UUID}.Open(f)
	if err := batch.Check(ctx, f); err != nil {
		return err
	}
	if err := g.CheckFileUnused(ctx, at); err != nil {
		return err
	}
	return g.SendDeletion(ctx, at, func() error { return batch.Delete(ctx, f) })
}

// CheckFileUnused fails if the instance's domain is active on the file's host and uses the file.
func (g *Guest) CheckFileUnused(ctx context.Context, at disk.Ref) error {
	h, err := g.Host(ctx, at.Host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, g.Instance.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, file := range append(slices.Clone(d.Disks), d.NVRAM) {
		if disk.NameOf(file) == at.Name && d.Power.Active() {
			return fmt.Errorf("%w: disk %s is in use by %s", ErrFrozen, at.Name, d.Name)
		}
	}
	return nil
}
