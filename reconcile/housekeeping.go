package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/merge"
	"github.com/novaplan/novaplan/spec"
)

// Housekeeping runs each chore once: it removes stale definitions, updates labels and copies of firmware state, and
// deletes expired trash and unused cached images. It continues after errors and returns them together. The next call
// retries the rest.
func (c *Controller) Housekeeping(ctx context.Context) error {
	return c.runChores(ctx, func() bool { return true })
}

// BriefHousekeeping is Housekeeping without MergeSnapshots, which may take hours.
func (c *Controller) BriefHousekeeping(ctx context.Context) error {
	return c.runChores(ctx, func() bool { return true }, mergesTask)
}

// runChores is Housekeeping that begins a chore only while mayBegin allows it.
func (c *Controller) runChores(ctx context.Context, mayBegin func() bool, except ...string) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	c.opts.SweepSources()
	return c.Tasks().Pass(ctx, mayBegin,
		slices.DeleteFunc(c.chores(0), func(t task.Task) bool { return slices.Contains(except, t.Name) })...)
}

const mergesTask = "snapshot-merges"

// chores returns the tasks of housekeeping. They run beside approvals and operations, so each must read the record
// again before it changes a host, and none may hold c.approving while it waits for one.
func (c *Controller) chores(every time.Duration) []task.Task {
	after := func(names ...string) []string { return names }
	notePCI := func(ctx context.Context) error { return c.upkeep.NotePCI(ctx, c.LastObservation()) }
	noteReturns := func(ctx context.Context) error { // An apply may have finished the start of the site.
		_, err := c.site.NoteReturns(ctx)
		return err
	}
	mergeSnapshots := func(ctx context.Context) error { return c.MergeSnapshots(ctx, nil) }
	const hosts, pools = "check the hosts with `novaplan doctor`", "check the pools with `novaplan doctor`"
	all := []task.Task{
		{Name: "survey", About: "reads all hosts, removes stale definitions", Round: c.sweepHosts, Advice: hosts},
		{Name: "ceph-blocklists", About: "lets returned hosts back into Ceph", Round: c.tendBlocklists,
			After: after("survey"), Advice: hosts},
		{Name: "ceph-logins", About: "gives hosts their logins for Ceph", Round: c.upkeep.InstallCephLogins,
			After: after("ceph-blocklists"), Advice: pools},
		{Name: "firmware-copies", About: "copies UEFI variables and TPM state", Round: c.upkeep.RefreshFirmware,
			After: after("survey"), Advice: "check that the key file for secrets is there, then " + hosts},
		{Name: "dhcp-check", About: "reads back DHCP in libvirt networks", Round: c.checkReservations,
			After: after("survey"), Advice: hosts},
		{Name: "pci-addresses", About: "records the addresses of devices", Round: notePCI, After: after("survey")},
		{Name: "display-ports", About: "moves older guests' displays to sockets", Round: c.upkeep.CloseDisplayPorts,
			After: after("survey"), Advice: hosts},
		{Name: "site-returns", About: "notes guests that are back after an outage", Round: noteReturns,
			After: after("survey")},
		{Name: "pool-identities", About: "marks shared directories", Round: c.markers.Identify, After: after("survey"),
			Advice: pools},
		{Name: "autostart-check", About: "finds guests that started without their share", Round: c.markers.FreezeStrays,
			After: after("pool-identities"), Advice: pools},
		// The next three read the trash, so they come before it is emptied.
		{Name: "trash-identities", About: "identifies adopted files in the trash", Round: c.trash.IdentifyOlder,
			After: after("ceph-logins")},
		{Name: "image-use", About: "records which cached images are in use", Round: c.images.RecordUse,
			After: after("ceph-logins"), Advice: pools},
		{Name: "labels", About: "labels snapshots and volumes in pools", Round: c.upkeep.SyncLabels,
			After: after("ceph-logins"), Advice: pools},
		{Name: "trash-purge", About: "deletes expired trash", Round: c.trash.PurgeDue,
			After:  after("trash-identities", "image-use", "labels"),
			Advice: "see what is left with `novaplan trash list`"},
		{Name: mergesTask, About: "gives back the room of deleted snapshots", Round: mergeSnapshots,
			After: after("trash-purge"), Advice: pools},
		{Name: "firmware-prune", About: "drops unused copies of firmware state", Round: c.upkeep.PruneFirmware,
			After: after("firmware-copies", "trash-purge")},
		{Name: "image-eviction", About: "deletes unused cached images", Round: c.images.Evict,
			After: after("trash-purge"), Advice: pools},
	}
	for i := range all {
		round := all[i].Round
		all[i].Every, all[i].Round = every, func(ctx context.Context) error { return c.excuseSilence(round(ctx)) }
	}
	return all
}

// The names of the tasks whose rounds the drift controller starts, besides the chores.
const (
	offersTask    = "offers"
	sweepTask     = "sweep"
	rebalanceTask = "rebalance"
)

// driftTasks returns the tasks whose rounds the drift controller starts. housekeeping is the period of the chores.
func (c *Controller) driftTasks(housekeeping time.Duration) []task.Task {
	return append(c.chores(housekeeping),
		task.Task{Name: offersTask, About: "decides about new specs", HasOwnAlert: true},
		task.Task{Name: sweepTask, About: "removes stale definitions once seen", HasOwnAlert: true}, // that of survey
		task.Task{Name: rebalanceTask, About: "carries out the rebalance block"},
	)
}

// excuseSilence postpones a task's round if it failed only because hosts don't answer. Those need attention already.
func (c *Controller) excuseSilence(err error) error {
	if err != nil && isOnly(err, effectsOfSilence(c.rec.State(), c.LastObservation())) {
		return task.Postpone(err)
	}
	return err
}

// effectsOfSilence returns the errors that the silent hosts explain. A host that is fenced, gone or being serviced may
// be off for months, and is sent no changes, so it doesn't explain a change that got no answer.
func effectsOfSilence(st state.State, seen *observed.Fleet) (effects []error) {
	if seen == nil {
		return nil
	}
	for address, h := range seen.Hosts {
		if h.Reachable {
			continue
		}
		effects = []error{hypervisor.ErrUnreachable}
		recorded, _ := st.Hosts.Get(string(address))
		if mode := st.HostMode(address); mode == "" || mode == spec.ModeFenced || recorded == nil || recorded.Gone {
			continue
		}
		if !st.Roll.StageOf(st.Desired.Index.Hosts[address]).IsOutOfService() {
			return append(effects, hypervisor.ErrUnknown)
		}
	}
	return effects
}

// joinType is the type of errors.Join's result. An error of fmt.Errorf may wrap several too, but is a single failure.
var joinType = reflect.TypeOf(errors.Join(ErrOldCopy))

// isOnly reports whether each of the errors that err joins is one of some kinds.
func isOnly(err error, kinds []error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && reflect.TypeOf(err) == joinType {
		return !slices.ContainsFunc(joined.Unwrap(), func(part error) bool { return !isOnly(part, kinds) })
	}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// sweepHosts observes the hosts, and cleans them unless they show that the record is an old copy. No other chore may
// run then.
func (c *Controller) sweepHosts(ctx context.Context) error {
	seen, err := c.observeFor(ctx, forFollowUp, nil)
	if err != nil {
		return task.Halt(err)
	}
	st := c.rec.State()
	if hosts, epoch := planner.Behind(st, seen); len(hosts) > 0 {
		return task.Halt(fmt.Errorf("%w: epoch %d has worked on %d hosts since", ErrOldCopy, epoch, len(hosts)))
	}
	return errors.Join(commit.All(ctx, c.rec, refreshCommands(st, seen)), c.sweeper.Domains(ctx, st, seen))
}

// MergeSnapshots merges the overlays on the bases that are due in the trash, and deletes the files that this frees. It
// calls tell, which may be nil, when a merge begins. The hosts must have been observed.
func (c *Controller) MergeSnapshots(ctx context.Context, tell func(*state.Trash)) error {
	merger := *c.merger
	merger.Tell = tell
	errs := []error{merger.FinishLayers(ctx)}
	merged := map[spec.Address]bool{}
	left := merger.Run(ctx, func(t *state.Trash) bool {
		merged[t.Instance] = merged[t.Instance] || t.Over(c.rec.State().Time)
		return true
	})
	for _, id := range slices.Sorted(maps.Keys(left)) {
		if errors.Is(left[id], merge.ErrWaits) {
			c.log.Info("trash is kept", "id", id, "why", left[id])
		} else {
			errs = append(errs, left[id])
		}
	}
	if slices.Contains(slices.Collect(maps.Values(merged)), true) {
		errs = append(errs, c.trash.PurgeDueAmong(ctx, func(t *state.Trash) bool { return merged[t.Instance] }))
	}
	return errors.Join(errs...)
}

// vacate is imagecache.Cache.Vacate. A new leader has to observe first which hosts may use an image or have a copy.
func (c *Controller) vacate(ctx context.Context, host spec.Address) ([]string, error) {
	if _, err := c.lastOrNewObservation(ctx); err != nil {
		return nil, err
	}
	if err := c.markers.Retire(ctx, host); err != nil {
		return nil, err
	}
	return c.images.Vacate(ctx, host)
}

// Trash lists the entries of the trash; see [trash.Bin.List].
func (c *Controller) Trash(ctx context.Context) ([]planner.TrashItem, error) {
	if _, err := c.observeFor(ctx, forFollowUp, nil); err != nil {
		return nil, err
	}
	return c.trash.List(ctx), nil
}

// EmptyTrash deletes entries of the trash at a user's request; see [trash.Bin.Empty].
func (c *Controller) EmptyTrash(ctx context.Context, e planner.PurgeRequest) (planner.PurgeResult, error) {
	if err := c.checkLeader(); err != nil {
		return planner.PurgeResult{}, err
	}
	if _, err := c.observeFor(ctx, forFollowUp, nil); err != nil {
		return planner.PurgeResult{}, err
	}
	if len(c.rec.State().Whole().Hosts) == 0 { // The trash is the last proof that images in shared pools are ours.
		if err := c.images.RecordUse(ctx); err != nil {
			c.log.Warn("cached images may be left behind", "error", err)
		}
	}
	out, err := c.trash.Empty(ctx, e)
	if err != nil {
		return out, err
	}
	return out, c.upkeep.PruneFirmware(ctx)
}
