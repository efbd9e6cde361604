package sim

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hurryState is the means by which a migration was forced to converge.
type hurryState string

const (
	guestPaused hurryState = "paused" // the guest is paused until it arrives
	// With postCopy the guest already runs at the destination and fetches the remaining memory. Only a fault makes that
	// fail.
	postCopy hurryState = "post-copy"
)

// pausedByMigration is the reason of a pause that ends with the migration.
const pausedByMigration = "migration"

// HurryMigration makes a running migration finish at full speed, even one that doesn't converge.
func (c *conn) HurryMigration(ctx context.Context, uuid string, mode hypervisor.HurryMode) error {
	post := mode == hypervisor.HurryPostCopy
	return c.updateDomain(ctx, "HurryMigration", uuid, func(t *txn, d *domain) error {
		m := d.job
		switch {
		case m == nil, m.Torn:
			return fmt.Errorf("%w: no migration runs", hypervisor.ErrState)
		case mode == hypervisor.HurryFail:
			m.Cut = true
			return nil
		case m.progress(t.now).Phase != hypervisor.CopyingMemory:
			return fmt.Errorf("%w: the memory transfer has not begun", hypervisor.ErrState)
		case post && !m.PostCopy:
			return fmt.Errorf("%w: the migration was begun without post-copy", hypervisor.ErrState)
		case post && m.Tears:
			t.failPostCopy(m, d)
			return nil
		case post:
			m.Hurried, m.Breaks = postCopy, false
		case m.Hurried == "" && d.Power == hypervisor.PowerRunning:
			m.Hurried = guestPaused
			d.Power, d.Reason = hypervisor.PowerPaused, pausedByMigration
		}
		if m.Trouble == Choke {
			return nil
		}
		sent, left := m.memoryProgress(t.now)
		m.MemoryBegin, m.Sent, m.Passes, m.Trouble = t.now, m.Sent+sent, []int64{left}, ""
		m.Ends = t.now.Add(t.w.transferTime(left, t.w.opts.MigrationSpeed))
		t.w.schedule.Add(m.Ends, m.onDue)
		return nil
	})
}

// failPostCopy leaves a migration as libvirt 8.5 and later do after a failed post-copy: both domains exist, neither has
// all the memory, and the source keeps its job for recovery.
func (t *txn) failPostCopy(m *migration, d *domain) {
	m.Hurried, m.Torn = postCopy, true
	d.Power, d.Reason = hypervisor.PowerPaused, "postcopy_failed"
	there := m.dest.domains[m.uuid]
	there.Def, there.Live, there.Persistent = m.destinationDef(d), nil, true
	there.Power, there.Reason = hypervisor.PowerRunning, ""
	t.logDomain(m.dest, m.uuid)
	m.err = fmt.Errorf("%w: simulated fault: the migration failed in its post-copy phase", hypervisor.ErrUnknown)
	t.afterCommit(func() { close(m.done) })
}

// unpauseGuest resumes a guest that was paused for its migration.
func (m *migration) unpauseGuest(d *domain) {
	if m.Hurried == guestPaused && d.Reason == pausedByMigration {
		d.Power, d.Reason = hypervisor.PowerRunning, ""
	}
}
