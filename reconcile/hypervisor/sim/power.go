package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// diskLock identifies QEMU's write lock on a disk. On a shared pool the lock holds across hosts.
type diskLock struct {
	host string // "" when on a shared pool
	path string
}

// lockOwner is the guest that holds a diskLock.
type lockOwner struct{ host, uuid string }

// StartDomain boots a defined domain, or restores a saved one.
func (c *conn) StartDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "StartDomain", uuid, func(t *txn, d *domain) error {
		if err := c.host.start(t, uuid, d); err != nil {
			return err
		}
		t.replyDelay = t.w.scaled(t.w.opts.Start)
		return nil
	})
}

func (h *host) start(t *txn, uuid string, d *domain) error {
	if d.Power.Active() {
		return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
	}
	def := cmp.Or(d.Live, &d.Def)
	if err := cmp.Or(h.requireLease(), h.reachDisks(def)); err != nil {
		return err
	}
	if err := t.w.checkBootable(t, h, def, true); err != nil {
		return err
	}
	if err := t.w.lockDisks(t, h, def); err != nil {
		return err
	}
	if err := t.ensureNVRAM(h, def); err != nil {
		return err
	}
	if d.Power != hypervisor.PowerSaved {
		d.Starts++
		d.Ports, d.Edits = 0, d.savedEdits()
		t.beginBoot(h, d)
		d.BootedAt = t.now.Add(t.w.memoryTime(d.Def.MemoryMiB) + t.w.scaled(t.w.opts.Boot))
		t.w.growOverlays(t, h, &d.Def)
	}
	t.useTPM(h, def)
	t.markWritten(h, def)
	d.Power, d.Reason, d.IsHidden = hypervisor.PowerRunning, "", false
	t.markRunning(h, uuid)
	t.beginTransition(h, uuid, d, pausedByStart)
	return nil
}

// checkBootable makes the checks that QEMU would: files, their formats, the CPU and the networks. Unless the
// guest runs, nothing reads the data of a backing file, which may then be incomplete.
func (w *World) checkBootable(t *txn, h *host, def *hypervisor.Definition, runs bool) error {
	for _, disk := range def.Disks {
		if err := w.connectDisks(h, disk.Path); err != nil {
			return err
		}
		p, v := w.findDisk(h, disk.Path)
		if v == nil {
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrRefused, disk.Path)
		}
		if _, base := w.findDisk(h, v.BackingPath); v.BackingPath != "" && base == nil {
			return fmt.Errorf("%w: disk %s stands on %s, which isn't there",
				hypervisor.ErrRefused, disk.Path, v.BackingPath)
		}
		if disk.Format == "qcow2" && v.Format != "qcow2" {
			return fmt.Errorf("%w: disk %s is not qcow2", hypervisor.ErrRefused, disk.Path)
		}
		hasBacking := v.BackingPath != ""
		for v.BackingPath != "" {
			file := v.BackingPath
			if _, v = w.findDisk(h, file); v == nil {
				return fmt.Errorf("%w: no backing file %s of disk %s", hypervisor.ErrRefused, file, disk.Path)
			}
		}
		t.checkContent(h, def.UUID, disk)
		if v.Incomplete && (runs || !hasBacking) {
			t.addViolation(Violation{
				Kind: IncompleteDisk, UUID: def.UUID, Hosts: []string{h.name},
				Path: path.Join(p.path, path.Base(disk.Path)),
			})
		}
	}
	if err := w.checkMedia(h, def.Drives, nil); err != nil {
		return err
	}
	if err := cmp.Or(h.checkPlatform(def), h.checkHardware(def)); err != nil {
		return err
	}
	return w.checkNetworks(def.NICs)
}

// checkNetworks checks that the NICs' networks exist, if Options.Networks is set.
func (w *World) checkNetworks(nics []hypervisor.NIC) error {
	for _, nic := range nics {
		has := w.networks.has(nic) || slices.ContainsFunc(w.opts.Networks, func(n hypervisor.Network) bool {
			return n.Kind == nic.Kind && n.Name == nic.Source && n.Active
		})
		if w.opts.Networks != nil && !has {
			return fmt.Errorf("%w: no %s network %s", hypervisor.ErrRefused, nic.Kind, nic.Source)
		}
	}
	return nil
}

// locksOf returns the locks for a definition's writable disks.
func (w *World) locksOf(h *host, def *hypervisor.Definition) []diskLock {
	var locks []diskLock
	for _, disk := range def.Disks {
		if f := w.findFile(h, disk.Path); f.volume != nil && !disk.ReadOnly {
			locks = append(locks, f.lock())
		}
	}
	return locks
}

// lockDisks takes QEMU's image locks.
func (w *World) lockDisks(t *txn, h *host, def *hypervisor.Definition) error {
	if err := t.meetMerges(h, def); err != nil {
		return err
	}
	locks := w.locksOf(h, def)
	for _, lock := range locks {
		if has, taken := w.guests.locks[lock]; taken && has != (lockOwner{h.name, def.UUID}) {
			if err := t.meetWriter(h, def.UUID, lock, has); err != nil {
				return err
			}
		}
	}
	for _, lock := range locks {
		w.guests.locks[lock] = lockOwner{h.name, def.UUID}
	}
	return nil
}

// meetWriter opens a disk that a guest writes already. A refusal counts as a violation too, because only the lock
// prevented the damage. A writer that is cut off from Ceph does its damage later; see resumeCephClients.
func (t *txn) meetWriter(h *host, uuid string, lock diskLock, has lockOwner) (err error) {
	found := Violation{Kind: SecondWriter, UUID: uuid, Hosts: []string{has.host, h.name}, Path: lock.path}
	if t.w.isLockedOut(h, lock, has) {
		found.Kind = DiskTwice
		err = fmt.Errorf("%w: failed to get \"write\" lock on %s: domain %s on %s has it",
			hypervisor.ErrLocked, lock.path, has.uuid, has.host)
	}
	if !t.w.isCutOff(t.w.host(has.host), lock.path) {
		t.addViolation(found)
	}
	return err
}

func (w *World) unlockDisks(h *host, def *hypervisor.Definition) {
	for _, disk := range def.Disks {
		at := h.resolve(disk.Path)
		for _, lock := range []diskLock{{h.name, at}, {"", at}} {
			if w.guests.locks[lock] == (lockOwner{h.name, def.UUID}) {
				delete(w.guests.locks, lock)
			}
		}
	}
}

// growOverlays adds Options.GuestWrites to each writable qcow2 disk at its first boot.
func (w *World) growOverlays(t *txn, h *host, def *hypervisor.Definition) {
	for _, disk := range def.Disks {
		v := w.findFile(h, disk.Path)
		if disk.ReadOnly || v.volume == nil || v.Format != "qcow2" || v.Booted {
			continue
		}
		v.Booted = true
		grow := min(w.opts.GuestWrites, v.Bytes-v.Allocated, w.freeBytes(h, v.pool))
		v.pool.setAllocated(v.volume, v.Allocated+max(grow, 0))
		t.logVolume(v.pool, v.name)
	}
}

// ShutdownDomain presses the power button. A booting guest reacts once it is up, and a paused one once it is resumed.
func (c *conn) ShutdownDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "ShutdownDomain", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		switch {
		case d.Deaf || !d.ShutdownAt.IsZero():
		case d.Power == hypervisor.PowerPaused:
			d.Pressed = true
		default:
			t.pressPowerButton(c.host, uuid, d)
		}
		return nil
	})
}

// pressPowerButton schedules the shutdown of a guest.
func (t *txn) pressPowerButton(h *host, uuid string, d *domain) {
	d.Pressed = false
	d.ShutdownAt = laterOf(t.now, d.BootedAt).Add(t.w.scaled(t.w.opts.Shutdown))
	t.w.scheduleShutdown(h, uuid, d)
}

func (w *World) scheduleShutdown(h *host, uuid string, d *domain) {
	at := d.ShutdownAt
	w.schedule.Add(at, func(t *txn) {
		if h.domains[uuid] == d && d.Power == hypervisor.PowerRunning && d.ShutdownAt.Equal(at) {
			t.letWrite(h, uuid)
			t.powerOff(h, uuid, d, hypervisor.PowerOff)
		}
	})
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// requireGuest returns ErrState unless the domain is running or paused.
func (d *domain) requireGuest() error {
	if d.Power != hypervisor.PowerRunning && d.Power != hypervisor.PowerPaused {
		return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
	}
	return nil
}

// RebootGuest makes a guest restart itself. The host must be one that a World has opened.
func RebootGuest(ctx context.Context, host hypervisor.Host, uuid string) error {
	c := host.(*conn)
	return c.updateDomain(ctx, "RebootGuest", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		if !d.Deaf && d.Power == hypervisor.PowerRunning {
			d.Starts++
			d.BootedAt = t.now.Add(t.w.scaled(t.w.opts.Shutdown + t.w.opts.Boot))
			c.host.emit(t, hypervisor.Event{Kind: hypervisor.EventReboot, UUID: uuid})
		}
		return nil
	})
}

// DestroyDomain cuts the power, even of an incoming domain.
func (c *conn) DestroyDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "DestroyDomain", uuid, func(t *txn, d *domain) error {
		if !d.Power.Active() {
			return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
		}
		t.powerOff(c.host, uuid, d, hypervisor.PowerOff)
		return nil
	})
}

// powerOff ends a guest. A transient domain is removed with it.
func (t *txn) powerOff(h *host, uuid string, d *domain, power hypervisor.Power) {
	t.w.failMigrationsOf(t, h, uuid, d)
	t.w.unlockDisks(h, d.currentDef())
	if h.requireNoMerge(uuid) != nil {
		h.endMerge(uuid)
	}
	t.markStopped(h, uuid)
	h.disconnectConsole(uuid)
	h.disconnectViewers(uuid)
	if power != hypervisor.PowerSaved { // A managed save has the running definition.
		d.Live = nil
	}
	d.Power, d.Reason, d.LockedUntil, d.Loose = power, "", time.Time{}, nil
	d.ShutdownAt, d.Pressed, d.Quiesced, d.Unstarted = time.Time{}, false, false, false
	if !d.Persistent {
		h.removeDomain(uuid)
	}
	t.logDomain(h, uuid)
}

// powerOffAll ends all guests of a host that fit.
func (h *host) powerOffAll(t *txn, fits func(*domain) bool) {
	t.letAllWrite(h)
	for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
		if d := h.domains[uuid]; d != nil && d.Power.Active() && fits(d) {
			t.powerOff(h, uuid, d, hypervisor.PowerOff)
		}
		if d := h.domains[uuid]; d != nil && d.Def.Stamp.Adopted {
			d.Unstarted = true
			t.logDomain(h, uuid)
		}
	}
}

// PauseDomain stops the vCPUs.
func (c *conn) PauseDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "PauseDomain", uuid, func(_ *txn, d *domain) error {
		if d.Power != hypervisor.PowerRunning {
			return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
		}
		d.Power, d.Reason = hypervisor.PowerPaused, "user"
		if !d.ShutdownAt.IsZero() {
			d.ShutdownAt, d.Pressed = time.Time{}, true
		}
		return nil
	})
}

// ResumeDomain lets the vCPUs run.
func (c *conn) ResumeDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "ResumeDomain", uuid, func(t *txn, d *domain) error {
		if d.Power != hypervisor.PowerPaused {
			return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
		}
		if d.Reason == pausedByIOError && t.w.cannotWrite(c.host, d) {
			return nil // the guest retries the failed write and pauses again
		}
		d.Power, d.Reason = hypervisor.PowerRunning, ""
		if d.Pressed {
			t.pressPowerButton(c.host, uuid, d)
		}
		return nil
	})
}

// SaveDomain writes the memory to disk and stops the domain.
func (c *conn) SaveDomain(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "SaveDomain", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		if d.isMigrating() || !d.Persistent {
			return fmt.Errorf("%w: it is being migrated or not persistent", hypervisor.ErrRefused)
		}
		if len(d.currentDef().Pinning.Devices()) > 0 {
			return errHostDevices
		}
		if !t.beginTransition(c.host, uuid, d, pausedBySave) {
			t.powerOff(c.host, uuid, d, hypervisor.PowerSaved)
		}
		return nil
	})
}
