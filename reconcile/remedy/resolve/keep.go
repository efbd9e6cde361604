package resolve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// keep makes a copy the guest. It returns the names under which the trash has the other complete copies.
func (s *survey) keep(ctx context.Context, c *guestCopy, by string) (reverts []string, err error) {
	command := s.commandFor(c, by)
	s.repair, err = operation.NewRepair(s.Env, &command.Kept, s.epoch)
	if err != nil {
		return nil, err
	}
	if err := s.secureHosts(ctx, c); err != nil {
		return nil, err
	}
	targets, err := s.prepareMerges(ctx, c, command)
	if err == nil {
		err = s.unsealSpoiled(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	if c.id == wire.NoCopy { // The command may drop the instance, and then nothing would find its domains.
		err = s.forEachDiscarded(ctx, c, operation.Repair.Remove)
	}
	if err == nil {
		err = commit.One(ctx, s.Record, state.Command{Resolve: command})
	}
	if _, recorded := s.Record.State().Instances.Get(string(s.in.Address)); err == nil && recorded {
		err = s.carryOut(ctx, c, targets)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; %s is not resolved yet, and no disk was deleted: run %s again",
			err, s.in.Address, advise.Command("resolve %s", s.in.Address))
	}
	for _, trash := range state.Changed(s.st.Trash, s.Record.State().Trash) {
		if trash.UUID == s.in.UUID && trash.IsFromResolve() && trash.Revertible() {
			reverts = append(reverts, trash.Name())
		}
	}
	return slices.Compact(reverts), nil
}

// secureHosts claims the hosts that are to change, and shuts the fenced ones out of the kept disks.
func (s *survey) secureHosts(ctx context.Context, c *guestCopy) error {
	for _, host := range s.readableHosts() {
		if _, err := s.repair.Claim(ctx, host); errors.Is(err, operation.ErrAhead) {
			return refusef("%v; `novaplan takeover` brings it up to date", err)
		} else if err != nil {
			return err
		}
	}
	isOff := s.op.Action == state.Migrate && !s.op.Kind.FromDead() // It switches autostart off before it makes a copy.
	if s.unread[s.in.Host] != nil && c.in.Host != s.in.Host && !isOff && s.st.MayAutostartTwice(s.in) {
		return refusef("%s may have libvirt's autostart on %s, which would start it a second time; see %s",
			s.in.Address, s.hostName(s.in.Host), advise.Command("fence %s -no-autostart", s.hostName(s.in.Host)))
	}
	for _, host := range slices.Sorted(maps.Keys(s.unread)) {
		if host != c.in.Host && s.mayRunOn(host) && s.st.HostMode(host) == spec.ModeFenced {
			if err := s.repair.ShutOut(ctx, host); err != nil {
				return refusef("%v", err)
			}
		}
	}
	return nil
}

// readableHosts returns the hosts that have answered, of those that have or may get a domain of the instance.
func (s *survey) readableHosts() []spec.Address {
	hosts := slices.DeleteFunc(s.involvedHosts(), func(host spec.Address) bool {
		return s.unread[host] != nil || s.st.HostMode(host) == ""
	})
	for _, d := range s.domains {
		hosts = append(hosts, d.host)
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// commandFor returns the command that keeps a copy.
func (s *survey) commandFor(c *guestCopy, by string) *state.Resolve {
	command := &state.Resolve{
		Generation: s.in.Generation, Operation: s.op.ID, Kept: *c.in, Finishes: c.finishes, Stamped: c.stamped,
		Litter: s.unkeptFiles(c), Why: "resolved by keeping " + s.nameOf(c), By: by,
		Spoiled: s.spoiledSnapshots(c), SpoiledTrash: s.spoiledTrash(c),
	}
	// A late call may still define a domain with the generation that a migration or a create would have given it.
	kept := &command.Kept
	kept.Generation = s.in.Generation + uint64(len(s.op.Tried)) + 2
	for _, d := range s.domains {
		if d.Stamp != nil {
			kept.Generation = max(kept.Generation, d.Stamp.Generation+1)
		}
	}
	kept.Abandoned = s.in.Abandoned && c.id == wire.NoCopy
	kept.StaleDrive = kept.StaleDrive || s.op.Action == state.Rewire || s.missingDrive(kept) != nil
	for _, other := range s.copies {
		if other == c || !other.filled || len(other.merges)+len(other.layers) > 0 || s.op.Brings() {
			continue
		}
		discarded := *other.in
		discarded.Disks = nil
		for _, d := range other.in.BackedUpDisks() {
			if f := other.in.Hosted(d.Disk); hasFile(command.Litter, f) && !hasFile(c.spoils, f) {
				discarded.Disks = append(discarded.Disks, d.Disk)
			}
		}
		if len(discarded.Disks) > 0 {
			command.Discarded = append(command.Discarded, discarded)
		}
	}
	return command
}

// missingDrive returns the config drive of an instance if its file is missing.
func (s *survey) missingDrive(in *state.Instance) *state.Disk {
	if i := slices.IndexFunc(in.Disks, isConfigDrive); i >= 0 && s.files[in.Hosted(in.Disks[i]).Key()].missing {
		return &in.Disks[i]
	}
	return nil
}

// filesOf returns the disks of a copy and the overlays on them. Other files that novaplan didn't make are left alone.
func (s *survey) filesOf(c *guestCopy) (all []state.HostedDisk) {
	for _, d := range c.in.Disks {
		all = append(all, c.in.Hosted(d))
	}
	for _, file := range c.layers {
		all = append(all, state.HostedDisk{Host: c.in.Host, Pool: s.poolAt(disk.PoolPathOf(file)),
			Disk: state.Disk{Role: state.DiskData, Path: file, Format: disk.CopyFormat, Found: true}})
	}
	return all
}

// unkeptFiles returns the files of the other copies and of the operation that a kept copy doesn't need.
func (s *survey) unkeptFiles(c *guestCopy) (all []state.HostedDisk) {
	var files, needed []state.HostedDisk
	for _, other := range s.copies {
		if !other.guessed {
			files = append(files, s.filesOf(other)...)
		}
	}
	if c.id != wire.NoCopy || s.op.Action != state.Create && !s.in.Abandoned || s.in.Found != nil {
		needed = s.filesOf(c)
	}
	isBacking := func(f state.HostedDisk) bool {
		return c.domain != nil && (f.Host == c.in.Host || f.Pool.Shared) &&
			slices.ContainsFunc(c.domain.Disks, func(file string) bool {
				return slices.Contains(c.domain.definedDisk(file).Backing, f.Disk.Path)
			})
	}
	for base := range s.st.Bases() { // They belong to their snapshots.
		files = slices.DeleteFunc(files, func(f state.HostedDisk) bool { return f.Key() == base.Key() })
	}
	for _, f := range append(files, s.operationFiles()...) {
		isDetached := f.Disk.IsVolume() && !slices.ContainsFunc(needed, func(has state.HostedDisk) bool {
			return has.Disk.Volume.UUID == f.Disk.Volume.UUID
		})
		if !f.Disk.Borrowed && !isDetached && !s.files[f.Key()].missing && !hasFile(needed, f) && !isBacking(f) &&
			!hasFile(all, f) && !s.mayBeAlias(f, needed) && !s.staysReplica(f) {
			all = append(all, f)
		}
	}
	return all
}

// mayBeAlias reports whether f may be one of some files on another host, through a share that the spec doesn't declare.
// Only an operation that has made one of the two knows that they differ.
func (s *survey) mayBeAlias(f state.HostedDisk, files []state.HostedDisk) bool {
	hasPath := func(other state.HostedDisk) bool { return other.Disk.Path == f.Disk.Path }
	return slices.ContainsFunc(files, hasPath) && !hasFile(files, f) &&
		!slices.ContainsFunc(s.operationFiles(), hasPath) && !s.st.HasInTrash(f.Host, f.Pool, f.Disk.Path)
}

// carryOut makes the hosts match the record, and thaws the instance.
func (s *survey) carryOut(ctx context.Context, c *guestCopy, targets map[int]state.Disk) error {
	if err := s.forEachDiscarded(ctx, c, operation.Repair.PowerOff); err != nil {
		return err
	}
	hasHost := c.id != wire.NoCopy && s.unread[c.in.Host] == nil
	if hasHost {
		if err := s.matchDomain(ctx, c); err != nil {
			return err
		}
	}
	if err := s.forEachDiscarded(ctx, c, operation.Repair.Remove); err != nil {
		return err
	}
	for _, f := range s.unkeptFiles(c) {
		if isConfigDrive(f.Disk) && f.Host == s.op.To && s.op.Kind == state.Live && s.unread[f.Host] == nil {
			if err := s.repair.DeleteConfigDrive(ctx, f); err != nil {
				s.Log.Warn("a config drive stays in the trash", "path", f.Disk.Path, "error", err)
			}
		}
	}
	if hasHost && len(targets) > 0 {
		if err := s.mergeDisks(ctx, c, targets); err != nil {
			return err
		}
	}
	if err := s.verify(ctx, c); err != nil {
		return err
	}
	thaw := &state.Freeze{Instance: s.in.Address, Thaw: true}
	if err := commit.One(ctx, s.Record, state.Command{Freeze: thaw}); err != nil {
		return err
	}
	for _, host := range s.readableHosts() {
		if err := s.Env.Writers.LetIn(ctx, host); err != nil { // Housekeeping tries again.
			s.Log.Info("a host stays blocklisted", "host", string(host), "error", err)
		}
	}
	return nil
}

// forEachDiscarded acts on the domains that keeping a copy removes. It first stamps those that have no stamp of this
// cluster, because a Repair would leave them alone.
func (s *survey) forEachDiscarded(
	ctx context.Context, c *guestCopy, act func(operation.Repair, context.Context, spec.Address) error,
) error {
	for _, d := range s.domains {
		if !s.removes(c, d) {
			continue
		}
		err := s.takeDomain(ctx, d)
		if err == nil {
			err = act(s.repair, ctx, d.host)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// takeDomain verifies the claim on a domain's host, and gives the domain an outdated stamp if it has none of ours.
func (s *survey) takeDomain(ctx context.Context, d *domain) error {
	h, err := s.repair.Claim(ctx, d.host)
	if err != nil || d.Stamp != nil && d.Stamp.Cluster == s.st.ClusterID {
		return err
	}
	stamp, err := operation.Stamp(s.st, s.in, "resolve")
	if err != nil {
		return err
	}
	d.Stamp = &stamp
	return h.SetStamp(ctx, d.UUID, stamp)
}

// recorded returns the instance as it is recorded now, and as it will be once it is thawed.
func (s *survey) recorded() (*state.Instance, error) {
	now, ok := s.Record.State().Instances.Get(string(s.in.Address))
	if !ok || now.UUID != s.in.UUID || now.Phase != state.Frozen {
		return nil, fmt.Errorf("%s has changed in the record", s.in.Address)
	}
	in := *now
	in.Phase, in.Why = state.Active, ""
	return &in, nil
}

// matchDomain gives the host of a kept copy a domain with its disks.
func (s *survey) matchDomain(ctx context.Context, c *guestCopy) error {
	in, err := s.recorded()
	if err != nil {
		return err
	}
	if len(c.merges) > 0 {
		in.Disks = c.used().Disks
	}
	s.repair, err = operation.NewRepair(s.Env, in, s.epoch)
	if err != nil {
		return err
	}
	d, err := s.quietDomain(ctx, c)
	if err != nil || slices.ContainsFunc(c.data(), s.isShutOut) { // A plan defines it once Ceph has let the host in.
		return err
	}
	if drive := s.missingDrive(in); drive != nil {
		err = s.repair.WriteConfigDrive(ctx, *drive)
	}
	var from spec.Address
	donor := s.donorOf(c)
	if d == nil && donor != nil {
		from = donor.host
	}
	if err == nil && (d == nil || !d.Persistent || !hasExactly(in, d.nextDisks())) {
		err = s.repair.Define(ctx, from, s.renamesTo(in))
	}
	if errors.Is(err, operation.ErrInvalid) && s.st.Desired.Index.Instances[in.Address] == nil {
		return nil // What the domain needs has left the spec with its block, and the next apply removes it.
	}
	if err != nil || donor == nil || donor.NVRAM == "" || d.hasMemory() {
		return err
	}
	return s.repair.FetchFirmware(ctx, donor.host)
}

// quietDomain ends the jobs on a kept copy's host, and drops memory that doesn't fit. It returns the domain there.
func (s *survey) quietDomain(ctx context.Context, c *guestCopy) (*domain, error) {
	d := s.domainOn(c.in.Host)
	if d == nil {
		return nil, nil
	}
	h, err := s.repair.Open(ctx, d.host)
	if err == nil {
		err = s.takeDomain(ctx, d)
	}
	switch {
	case err != nil:
	case !s.dropsMemory(c):
		if err = h.EndCopy(ctx, d.UUID); errors.Is(err, hypervisor.ErrCopyEnding) {
			err = nil // An aborted mirror waits for room in its pool, and can no longer become the disk.
		}
	case d.Power == hypervisor.PowerSaved:
		err = s.repair.Remove(ctx, d.host)
	default:
		err = s.repair.PowerOff(ctx, d.host)
	}
	if err != nil {
		return nil, err
	}
	return s.readDomain(ctx, d.host)
}

// renamesTo returns renames from the files of all copies to the disks of in.
func (s *survey) renamesTo(in *state.Instance) (renames []hypervisor.DiskRename) {
	for _, c := range s.copies {
		for i, d := range c.used().Disks[:min(len(c.in.Disks), len(in.Disks))] {
			to := in.Disks[i]
			rename := hypervisor.DiskRename{From: d.Path, To: to.Path, Format: to.Format}
			if d.Path != to.Path && d.Volume.UUID == to.Volume.UUID && !slices.Contains(renames, rename) {
				renames = append(renames, rename)
			}
		}
	}
	return renames
}

// verify requires that only the recorded host has a domain, with the recorded disks, and stamps that domain. A late
// call or a person may have changed that since the survey.
func (s *survey) verify(ctx context.Context, c *guestCopy) error {
	in, err := s.recorded()
	if err != nil {
		return err
	}
	for _, host := range s.readableHosts() {
		d, err := s.readDomain(ctx, host)
		if err != nil {
			return err
		}
		if d == nil || host == in.Host && c.id == wire.NoCopy {
			continue
		}
		isReplaced := func(f state.HostedDisk) bool {
			return holdsData(f.Disk) && slices.Contains(d.Disks, f.Disk.Path) &&
				!slices.ContainsFunc(in.Disks, func(own state.Disk) bool { return own.Path == f.Disk.Path })
		}
		if host != in.Host || d.Migrating || slices.ContainsFunc(append(s.unkeptFiles(c), c.data()...), isReplaced) {
			return fmt.Errorf("its domain on %s has changed meanwhile", s.hostName(host))
		}
		if err := s.stamp(ctx, in); err != nil {
			return err
		}
	}
	return nil
}

// stamp writes the stamp of the kept domain, and gives it back the autostart that a withdrawn migration took.
func (s *survey) stamp(ctx context.Context, in *state.Instance) error {
	stamp, err := operation.Stamp(s.st, in, "resolve")
	if err != nil {
		return err
	}
	h, err := s.repair.Claim(ctx, in.Host)
	if err == nil && in.Host == s.op.From && slices.Contains(s.op.Steps, state.StepAutostarted) &&
		disk.CheckImagesWhole(ctx, h, in) == nil {
		err = h.SetAutostart(ctx, in.UUID, true)
	}
	if err != nil {
		return err
	}
	return h.SetStamp(ctx, in.UUID, stamp)
}
