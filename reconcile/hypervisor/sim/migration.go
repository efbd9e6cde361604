package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// migration is a live migration in progress. Only its migrationState is journalled. The channel done is closed when it
// ends.
type migration struct {
	migrationState
	source, dest *host
	uuid         string
	done         chan struct{}
	err          error // set before done is closed
}

// migrationState is the state of a migration that is journalled with the source domain. Its field names are stored.
type migrationState struct {
	Dest      string
	Stamp     hypervisor.Stamp
	Name      string                  `json:",omitempty"`
	NICs      []hypervisor.NIC        `json:",omitempty"`
	CopyDisks []string                `json:",omitempty"`
	Renames   []hypervisor.DiskRename `json:",omitempty"`
	Media     []hypervisor.DiskRename `json:",omitempty"`
	Pinning   *hypervisor.Pinning     `json:",omitempty"`
	Bytes     int64
	Began     time.Time
	Ends      time.Time  // zero if it is stuck
	Breaks    bool       `json:",omitempty"` // it will fail at Ends
	PostCopy  bool       `json:",omitempty"` // it may be switched to post-copy
	Tears     bool       `json:",omitempty"` // a switch to post-copy will fail
	Torn      bool       `json:",omitempty"` // post-copy has failed
	Hurried   hurryState `json:",omitempty"`
	migrationCourse
}

// migratePoll is the interval between progress reports.
const migratePoll = 200 * time.Millisecond

// Migrate moves a guest peer to peer, so the migration continues if the caller disconnects.
func (c *conn) Migrate(
	ctx context.Context, uuid string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	const method = "Migrate"
	req.CopyDisks, req.NICs, req.Renames = slices.Clone(req.CopyDisks), slices.Clone(req.NICs),
		slices.Clone(req.Renames)
	cut := c.cutSignal()
	m, err := call(ctx, c, method, func(t *txn) (*migration, error) {
		m, err := c.host.beginMigration(t, uuid, req)
		if err != nil {
			return nil, fmt.Errorf("domain %s: %w", uuid, err)
		}
		return m, nil
	})
	if err != nil {
		return err
	}
	ticker := time.NewTicker(migratePoll)
	defer ticker.Stop()
	for {
		select {
		case <-m.done:
			if m.err != nil {
				return fmt.Errorf("%s: %s: domain %s: %w", c.name, method, uuid, m.err)
			}
			return nil
		case <-ticker.C:
			if progress != nil {
				var job hypervisor.JobProgress
				c.world.transact(func(t *txn) { job = m.progress(t.now) }) // Ends may change concurrently
				progress(job)
			}
		case <-ctx.Done():
			return c.unknownOutcome(method, ctx.Err().Error())
		case <-cut:
			return c.unknownOutcome(method, "the connection was lost")
		case <-c.closed:
			return c.unknownOutcome(method, "the connection was closed")
		}
	}
}

// cutSignal returns a channel that is closed when the connection breaks, or nil for a direct connection.
func (c *conn) cutSignal() <-chan struct{} {
	if c.direct {
		return nil
	}
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	return c.host.cut
}

// beginMigration validates the request and starts a migration.
func (h *host) beginMigration(t *txn, uuid string, req hypervisor.MigrateRequest) (*migration, error) {
	d, err := h.findDomain(uuid)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(d.requireGuest(), h.requireNoMerge(uuid)); err != nil {
		return nil, err
	}
	if d.job != nil {
		return nil, fmt.Errorf("%w: it is being migrated already", hypervisor.ErrState)
	}
	dest, err := t.w.reachReceiver(h, req.Dest, req.Encrypted)
	if err != nil {
		return nil, err
	}
	bytes, err := t.w.checkDestination(h, dest, d, req)
	if err != nil {
		return nil, err
	}
	m := &migration{
		migrationState: migrationState{
			Dest: dest.name, Stamp: req.Stamp, NICs: req.NICs, CopyDisks: req.CopyDisks, Renames: req.Renames,
			PostCopy: req.PostCopy, Media: slices.Clone(req.Media), Pinning: req.Pinning, Name: req.Name,
			Bytes: bytes + d.currentDef().MemoryMiB<<20, Began: t.now,
		},
		source: h, dest: dest, uuid: uuid, done: make(chan struct{}),
	}
	m.DiskBytes = bytes
	t.planCourse(m, d, req, t.w.migrationFault(h.name).Kind)
	t.prepareDestination(m, d)
	return m, nil
}

func (w *World) migrationSpeed(req hypervisor.MigrateRequest) int64 {
	speed := w.opts.MigrationSpeed
	if limit := int64(req.BandwidthMiBps) << 20; limit > 0 && speed > limit {
		return limit
	}
	return speed
}

// checkDestination makes the checks that the destination's libvirtd would, and returns the bytes of disk to copy.
func (w *World) checkDestination(h, dest *host, d *domain, req hypervisor.MigrateRequest) (int64, error) {
	def := d.currentDef()
	there := dest.domains[def.UUID]
	switch {
	case there != nil && there.Power.Active():
		return 0, fmt.Errorf("%w: it is %s on %s", hypervisor.ErrRefused, there.Power, dest.name)
	case req.PostCopy && dest.refusesPostCopy():
		return 0, fmt.Errorf("%w: %s doesn't support post-copy", hypervisor.ErrRefused, dest.name)
	case there != nil && there.Def.Name != cmp.Or(req.Name, def.Name),
		there == nil && dest.names[cmp.Or(req.Name, def.Name)] != "":
		return 0, fmt.Errorf("%w: another domain of that name or UUID is on %s", hypervisor.ErrRefused, dest.name)
	}
	if err := cmp.Or(dest.checkPlatform(def), dest.checkIncomingHardware(*def, req.Pinning)); err != nil {
		return 0, err
	}
	if err := w.checkMigrateRequest(d, req); err != nil {
		return 0, err
	}
	if err := w.checkMedia(dest, def.Drives, req.Media); err != nil {
		return 0, err
	}
	if err := dest.checkDisplay(def); err != nil {
		return 0, err
	}
	if err := dest.checkFilters(def); err != nil {
		return 0, err
	}
	var bytes int64
	for _, disk := range def.Disks {
		n, err := w.checkDestinationDisk(h, dest, disk, req)
		if err != nil {
			return 0, err
		}
		bytes += n
	}
	return bytes, nil
}

// checkMigrateRequest checks that the request names only disks and NICs that the guest has. A NIC may wait for its
// next start.
func (w *World) checkMigrateRequest(d *domain, req hypervisor.MigrateRequest) error {
	def := d.currentDef()
	if err := checkStamp(req.Stamp); err != nil {
		return err
	}
	files := req.CopyDisks
	for _, rename := range req.Renames {
		files = append(files[:len(files):len(files)], rename.From)
	}
	for _, file := range files {
		if !slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Path == file }) {
			return fmt.Errorf("%w: it has no disk %s to copy or rename", hypervisor.ErrRefused, file)
		}
	}
	for _, nic := range req.NICs {
		if nicIndex(d.Def.NICs, nic.MAC) < 0 && nicIndex(def.NICs, nic.MAC) < 0 {
			return fmt.Errorf("%w: it has no NIC %s to plug in", hypervisor.ErrRefused, nic.MAC)
		}
	}
	return w.checkNetworks(req.NICs)
}

// destinationPath returns the path that a disk has at the destination.
func destinationPath(renames []hypervisor.DiskRename, file string) string {
	for _, rename := range renames {
		if rename.From == file {
			return rename.To
		}
	}
	return file
}

func (w *World) checkDestinationDisk(
	h, dest *host, disk hypervisor.Disk, req hypervisor.MigrateRequest,
) (int64, error) {
	_, v := w.findDisk(h, disk.Path)
	if v == nil {
		return 0, fmt.Errorf("%w: disk %s has vanished", hypervisor.ErrRefused, disk.Path)
	}
	file := destinationPath(req.Renames, disk.Path)
	to, target := w.findDisk(dest, file)
	if target == nil {
		return 0, fmt.Errorf("%w: no disk %s on %s", hypervisor.ErrRefused, file, dest.name)
	}
	err := cmp.Or(dest.requireSecret(file), w.connectDisks(h, disk.Path), w.connectDisks(dest, file),
		checkMirror(v, target, renamed(disk, req.Renames).Format))
	if err != nil {
		return 0, err
	}
	shared := v == target
	switch {
	case !slices.Contains(req.CopyDisks, disk.Path):
		if !disk.ReadOnly && !(shared && (req.SharedStorage || v.Type == spec.PoolRBD)) {
			return 0, fmt.Errorf("%w: unsafe: disk %s is neither copied nor said to be shared",
				hypervisor.ErrRefused, disk.Path)
		}
		return 0, nil
	case shared:
		return 0, fmt.Errorf("%w: disk %s would be copied onto itself", hypervisor.ErrRefused, disk.Path)
	case target.Bytes != v.Bytes || (target.BackingPath == "") != (v.BackingPath == "" || req.Flatten):
		return 0, fmt.Errorf("%w: disk %s on %s has another size, or not the same to stand on",
			hypervisor.ErrRefused, file, dest.name)
	case v.Allocated-target.Allocated > w.freeBytes(dest, to):
		return 0, fmt.Errorf("%w: disk %s does not fit on %s", hypervisor.ErrRefused, file, dest.name)
	}
	return v.Allocated, nil
}

// prepareDestination creates the incoming domain and schedules the completion.
func (t *txn) prepareDestination(m *migration, d *domain) {
	m.attach(t.w, d)
	there := m.dest.domains[m.uuid]
	if there == nil {
		there = &domain{Def: cloneDefinition(*d.currentDef()), Deaf: d.Deaf}
		there.Def.Name = cmp.Or(m.Name, there.Def.Name)
		m.dest.domains[m.uuid] = there
		m.dest.names[there.Def.Name] = m.uuid
	}
	incoming := m.destinationDef(d)
	there.Power, there.Live = hypervisor.PowerIncoming, &incoming
	t.copyNVRAM(m, &incoming)
	t.logDomain(m.source, m.uuid)
	t.logDomain(m.dest, m.uuid)
}

// attach makes m the job of the source's domain.
func (m *migration) attach(w *World, d *domain) {
	d.job, d.Moving = m, &m.migrationState
	w.migrations[m] = struct{}{}
	if !m.Ends.IsZero() {
		w.schedule.Add(m.Ends, m.onDue)
	}
}

// hungRetry is how often a migration that is due checks whether a hung libvirtd has recovered.
const hungRetry = time.Second

// onDue completes a migration as soon as neither libvirtd hangs.
func (m *migration) onDue(t *txn) {
	if _, on := t.w.migrations[m]; !on {
		return
	}
	if m.source.Condition == Hung || m.dest.Condition == Hung {
		t.w.schedule.Add(t.now.Add(hungRetry), m.onDue)
		return
	}
	t.completeMigration(m)
}

// destinationDef returns the definition that the domain gets at the destination.
func (m *migration) destinationDef(d *domain) hypervisor.Definition {
	def := cloneDefinition(*d.currentDef())
	def.Stamp, def.Name = m.Stamp, cmp.Or(m.Name, def.Name)
	if m.NICs != nil {
		def.NICs = slices.Clone(m.NICs)
	}
	if m.Pinning != nil {
		def.Pinning = *m.Pinning
	}
	repointed(def.Disks, m.Renames)
	for i := range def.Drives {
		def.Drives[i].Path = destinationPath(m.Media, def.Drives[i].Path)
	}
	return def
}

// completeMigration makes the guest run at the destination and undefines it at the source.
func (t *txn) completeMigration(m *migration) {
	d := m.source.domains[m.uuid]
	if m.Breaks {
		t.failMigration(m, fmt.Errorf("%w: simulated fault: migration broke", hypervisor.ErrRefused))
		return
	}
	t.letWrite(m.source, m.uuid)
	there := m.dest.domains[m.uuid]
	t.endMigrationJob(m, nil)
	t.copyDisks(m)
	t.putTPM(m.dest, tpmKey(d.currentDef()), m.source.TPMs[tpmKey(d.currentDef())])
	t.w.unlockDisks(m.source, d.currentDef())
	t.markStopped(m.source, m.uuid)
	m.source.disconnectConsole(m.uuid)
	m.source.disconnectViewers(m.uuid)
	m.source.removeDomain(m.uuid)

	m.unpauseGuest(d)
	there.Def = m.destinationDef(d)
	there.Live, there.Persistent = nil, true
	there.Power, there.Reason = d.Power, d.Reason
	there.BootedAt, there.Starts, there.Pressed, there.Ports = d.BootedAt, d.Starts, d.Pressed, d.Ports
	there.Unready, there.Edits = d.Unready, d.Edits
	there.ShutdownAt = d.ShutdownAt
	if !d.ShutdownAt.IsZero() {
		t.w.scheduleShutdown(m.dest, m.uuid, there)
	}
	if err := t.w.lockDisks(t, m.dest, &there.Def); err != nil {
		there.Power, there.Reason = hypervisor.PowerPaused, "ioerror"
	}
	t.markWritten(m.dest, &there.Def)
	t.markRunning(m.dest, m.uuid)
	t.logDomain(m.source, m.uuid)
	t.logDomain(m.dest, m.uuid)
}

// copyDisks fills the overlays that were created empty at the destination.
func (t *txn) copyDisks(m *migration) {
	for _, disk := range m.CopyDisks {
		from, to := t.w.findFile(m.source, disk), t.w.findFile(m.dest, destinationPath(m.Renames, disk))
		if from.volume != nil && to.volume != nil && from.volume != to.volume {
			t.fill(to, m.source, disk)
			for mark := range strings.FieldsSeq(from.Marks) { // The destination may have marks of its own.
				if !slices.Contains(strings.Fields(to.Marks), mark) {
					to.Marks += " " + mark
				}
			}
			to.Dirty = orEmpty(to.Dirty)
			maps.Copy(to.Dirty, from.Dirty)
		}
	}
}

// endMigrationJob removes the job from the source domain and wakes the waiting caller.
func (t *txn) endMigrationJob(m *migration, err error) {
	delete(t.w.migrations, m)
	if d := m.source.domains[m.uuid]; d != nil && d.job == m {
		d.job, d.Moving = nil, nil
		t.logDomain(m.source, m.uuid)
	}
	if !m.Torn { // failPostCopy has woken the caller already
		m.err = err
		t.afterCommit(func() { close(m.done) })
	}
}

// failMigration ends a migration and leaves the guest at the source.
func (t *txn) failMigration(m *migration, err error) {
	if d := m.source.domains[m.uuid]; d != nil {
		m.unpauseGuest(d)
	}
	t.endMigrationJob(m, err)
	there := m.dest.domains[m.uuid]
	if there == nil || there.Power != hypervisor.PowerIncoming {
		return
	}
	there.Power, there.Live = hypervisor.PowerOff, nil
	if !there.Persistent {
		m.dest.removeDomain(m.uuid)
	}
	t.logDomain(m.dest, m.uuid)
}

// failMigrationsOf fails the outgoing or incoming migration of a domain that is being powered off.
func (w *World) failMigrationsOf(t *txn, h *host, uuid string, d *domain) {
	if d.job != nil {
		t.failMigration(d.job, fmt.Errorf("%w: the guest ended during the migration", hypervisor.ErrUnknown))
	}
	if d.Power != hypervisor.PowerIncoming {
		return
	}
	for m := range w.migrations {
		if m.dest == h && m.uuid == uuid {
			t.endMigrationJob(m, fmt.Errorf("%w: the destination ended the migration", hypervisor.ErrRefused))
		}
	}
}

// AbortMigration ends a migration and leaves the guest at the source.
func (c *conn) AbortMigration(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "AbortMigration", uuid, func(t *txn, d *domain) error {
		if d.job == nil {
			return fmt.Errorf("%w: no migration runs", hypervisor.ErrState)
		}
		if d.job.Hurried == postCopy {
			return fmt.Errorf("%w: it is past the point where it can be aborted", hypervisor.ErrState)
		}
		if d.job.Trouble == Choke && len(d.job.CopyDisks) > 0 && !d.job.Cut {
			return nil // libvirt waits for the network, to close the connections of the disks.
		}
		t.failMigration(d.job, hypervisor.ErrAborted)
		return nil
	})
}

// GetJob returns the progress of a domain's migration.
func (c *conn) GetJob(ctx context.Context, uuid string) (hypervisor.JobProgress, error) {
	return call(ctx, c, "GetJob", func(t *txn) (hypervisor.JobProgress, error) {
		d, err := c.host.findDomain(uuid)
		if err == nil && d.job == nil {
			err = fmt.Errorf("domain %s: job: %w", uuid, hypervisor.ErrNotFound)
		}
		if err != nil {
			return hypervisor.JobProgress{}, err
		}
		return d.job.progress(t.now), nil
	})
}
