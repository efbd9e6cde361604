package sim

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hurried is how a migration was made to end.
type hurried string

const (
	pausedFor hurried = "paused" // the guest stands still until it is there
	// it is there already and fetches what is left; that fails only when a fault says so
	postCopy hurried = "post-copy"
)

// pausedByMigration is the reason of a pause that ends with the migration.
const pausedByMigration = "migration"

// HurryMigration has the running migration end as fast as the hosts can copy, also one that gets nowhere.
func (c *conn) HurryMigration(ctx context.Context, uuid string, mode hypervisor.HurryMode) error {
	post := mode == hypervisor.HurryPostCopy
	return c.change(ctx, "HurryMigration", uuid, func(t *turn, d *domain) error {
		m := d.job
		switch {
		case m == nil, m.Torn:
			return fmt.Errorf("%w: no migration runs", hypervisor.ErrState)
		case post && !m.PostCopy:
			return fmt.Errorf("%w: the migration was begun without post-copy", hypervisor.ErrState)
		case post && m.Tears:
			t.tear(m, d)
			return nil
		case post:
			m.Hurried, m.Breaks = postCopy, false
		case m.Hurried == "" && d.Power == hypervisor.PowerRunning:
			m.Hurried = pausedFor
			d.Power, d.Reason = hypervisor.PowerPaused, pausedByMigration
		}
		left := m.progress(t.now).BytesRemaining
		m.Ends = t.now.Add(t.w.transfer(left, t.w.opts.MigrationSpeed))
		t.w.agenda.add(m.Ends, m.due)
		return nil
	})
}

// tear has a post-copy fail as libvirt leaves it from 8.5 on: both ends are there, neither has all of the memory, and
// the source keeps its job for somebody to recover it.
func (t *turn) tear(m *migration, d *domain) {
	m.Hurried, m.Torn = postCopy, true
	d.Power, d.Reason = hypervisor.PowerPaused, "postcopy_failed"
	there := m.dest.domains[m.uuid]
	there.Def, there.Live, there.Persistent = m.arriving(d), nil, true
	there.Power, there.Reason = hypervisor.PowerRunning, ""
	t.changedDomain(m.dest, m.uuid)
	m.err = fmt.Errorf("%w: simulated fault: the migration failed in its post-copy phase", hypervisor.ErrUnknown)
	t.then(func() { close(m.done) })
}

// goOn lets a guest run again that stood still for its migration.
func (m *migration) goOn(d *domain) {
	if m.Hurried == pausedFor && d.Reason == pausedByMigration {
		d.Power, d.Reason = hypervisor.PowerRunning, ""
	}
}
