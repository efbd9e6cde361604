package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Takeover makes the hosts of desired this cluster's, in place of the one that claimed them before, and
// rebuilds the record from the stamps found there: for a record that was lost, or fell behind. Only
// hosts and domains of the same fleet are taken. It is a command of its own, because it takes hosts
// away from whoever has them; it can be repeated, and must be when a host did not answer: till then nothing
// new is made, because it may be there. Of a host in gone that doesn't answer it is taken as said that it is off for
// good, or holds nothing of this fleet.
//
// A migration that froze its instance can't find out by itself where that is: once every host was read, it is ended,
// and what the hosts show counts.
//
// Order: claims, then the record, then stamps. A crash in between leaves the hosts ours, to be read by the next
// try. Each taken domain gets a higher generation, so that a former controller that
// still lives sees that it is behind.
func (c *Controller) Takeover(ctx context.Context, desired *spec.Spec, gone []spec.Address, by string) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	desired, gone = withRecordedHosts(c.rec.State(), c.specOrCurrent(desired), gone)
	if err := c.abandonIfOldCopy(ctx, desired, by); err != nil {
		return err
	}
	if len(c.stuckMigrations()) > 0 {
		unlock, err := c.lockFrozen(ctx)
		if err != nil {
			return err
		}
		defer unlock()
	}
	t := &takeover{
		c: c, st: c.rec.State(), stuck: c.stuckMigrations(), spec: desired, found: map[string]*foundInstance{},
		recorded:  map[string]*state.Instance{},
		seenUUIDs: map[string]bool{}, incomplete: map[spec.Address]bool{}, epoch: c.rec.Term(),
		former: map[string]bool{}, domains: map[string]*seenDomain{}, fileUsers: map[string]string{},
		pools: map[string]*foundPool{},
	}
	for _, inst := range t.st.Instances.All() {
		t.recorded[inst.UUID] = inst
	}
	if len(t.spec.Hosts) == 0 {
		return errors.New("there is no host in the spec to take over")
	}
	t.fleet = t.spec.Fleet
	if t.fleet == "" {
		t.fleet = t.st.Fleet
	}
	// The record has to know of this epoch, and that nothing was read yet, before any host is touched.
	survey := state.Survey{By: by}
	for i := range t.spec.Hosts {
		survey.Unread = append(survey.Unread, t.spec.Hosts[i].Address)
	}
	if err := c.commit(ctx, state.Command{Survey: &survey}); err != nil {
		return fmt.Errorf("begin the takeover: %w", err)
	}
	if c.rec.State().WorkedIn() < t.epoch {
		if err := c.commit(ctx, state.Command{TakeUp: &state.TakeUp{Epoch: t.epoch}}); err != nil {
			return fmt.Errorf("begin the takeover: %w", err)
		}
	}
	t.takeHosts(ctx, gone)
	t.skipUnchanged()
	t.skipBusy()
	if err := t.commitFindings(ctx, by); err != nil {
		return err
	}
	t.writeStamps(ctx)
	if err := t.commitNotes(ctx, by); err != nil {
		return err
	}
	if err := errors.Join(t.errs...); err != nil {
		return fmt.Errorf("%d instances taken over, but not all hosts: %w", len(t.found), err)
	}
	c.log.Info("taken over", "instances", len(t.found), "hosts", len(t.spec.Hosts), "by", by)
	return nil
}

// takeover is the state of one Run.
type takeover struct {
	c     *Controller
	st    state.State
	spec  *spec.Spec
	fleet string
	epoch uint64                    // the epoch in which hosts are claimed
	found map[string]*foundInstance // by UUID
	errs  []error

	recorded   map[string]*state.Instance // recorded instances, by UUID
	seenUUIDs  map[string]bool            // UUIDs of all domains that were seen
	unread     []string                   // names of hosts that could not be read
	incomplete map[spec.Address]bool      // hosts with a skipped domain of the fleet, which stay unread
	survey     state.Survey               // the state of the hosts, to be committed at the end

	stuck map[spec.Address]*state.Operation // migrations that froze their instance, by instance address

	former    map[string]bool        // clusters that claimed this fleet's hosts before
	domains   map[string]*seenDomain // the fleet's domains, by UUID
	fileUsers map[string]string      // name of the domain that uses each file, by path
	pools     map[string]*foundPool  // by state.PoolKey
	notes     []string               // history notes about skipped files
}

// takeHosts claims and reads all hosts of the spec that answer, and then reads the hosts that left the spec.
func (t *takeover) takeHosts(ctx context.Context, gone []spec.Address) {
	for i := range t.spec.Hosts {
		h := &t.spec.Hosts[i]
		err := t.takeHost(ctx, h)
		switch {
		case err == nil, errors.Is(err, hypervisor.ErrClaimed): // The host was read, or belongs to another fleet.
			t.survey.Read = append(t.survey.Read, h.Address)
		case slices.Contains(gone, h.Address) && errors.Is(err, hypervisor.ErrUnreachable):
			t.survey.Gone = append(t.survey.Gone, h.Address)
			t.c.log.Warn("taken as gone", "host", h.Name, "why", err)
			continue
		}
		if err != nil {
			t.unread = append(t.unread, h.Name)
			t.errs = append(t.errs, fmt.Errorf("%s: %w", h.Name, err))
		}
	}
	for _, a := range gone {
		if !slices.ContainsFunc(t.spec.Hosts, func(h spec.Host) bool { return h.Address == a }) {
			t.confirmHostGone(ctx, a)
		}
	}
	t.readRemovedHosts(ctx)
}

// readRemovedHosts reads the pools of hosts that left the spec but are still claimed, because they may hold trash. For
// a host that can't be read or has guests, it adds a note with advice.
func (t *takeover) readRemovedHosts(ctx context.Context) {
	for a := range t.st.Hosts.All() {
		address := spec.Address(a)
		if t.isCovered(address) {
			continue
		}
		h, err := t.c.openClaimedHost(ctx, t.st, address)
		var domains []hypervisor.Domain
		if err == nil {
			domains, err = h.ListDomains(ctx)
		}
		if err == nil && slices.ContainsFunc(domains, func(d hypervisor.Domain) bool {
			return d.Stamp != nil && d.Stamp.Cluster != "" && d.Stamp.Fleet == t.fleet
		}) {
			err = errors.New("it has guests of this fleet")
		}
		if err == nil {
			err = t.readPools(ctx, address, h)
		}
		if err != nil {
			t.notes = append(t.notes,
				fmt.Sprintf("snapshots, volumes and shelved instances were not looked for: %s left the spec and "+
					"wasn't read: %v; put its block back, or if it is off for good say -host-gone '%s'",
					t.c.hostName(t.st, address), err, address))
			continue
		}
		t.survey.Read = append(t.survey.Read, address)
	}
}

// confirmHostGone accepts that a host which left the spec is gone, unless it answers. In that case it counts as read,
// provided that it has no domain of this fleet.
func (t *takeover) confirmHostGone(ctx context.Context, host spec.Address) {
	h, err := t.c.hosts.Host(ctx, host)
	var domains []hypervisor.Domain
	if err == nil {
		domains, err = operation.Timed(h, t.c.opts.Times).ListDomains(ctx)
	}
	if err != nil {
		t.survey.Gone = append(t.survey.Gone, host)
		t.c.log.Warn("taken as gone", "host", string(host), "why", err)
		return
	}
	for i := range domains {
		if stamp := domains[i].Stamp; stamp != nil && stamp.Cluster != "" && stamp.Fleet == t.fleet {
			t.skipDomain(host,
				fmt.Errorf("%s isn't gone: it answers, and has domain %s: put its block back", host, domains[i].Name))
			return
		}
	}
	t.survey.Read = append(t.survey.Read, host)
}

// foundInstance is an instance that was found by its stamp.
type foundInstance struct {
	inst        *state.Instance
	host        hypervisor.Host
	active      []string // hosts where it is active
	definitions int      // number of hosts that define it
	running     bool     // it is running, so its location is certain
	asRecorded  bool     // it is active on its recorded host
	movedFrom   string   // its recorded host, if it seems to have been moved by hand
}

// takeHost claims a host and collects its stamped domains and its labels.
func (t *takeover) takeHost(ctx context.Context, s *spec.Host) error {
	h, err := t.c.hosts.connect(ctx, s)
	if err != nil {
		return err
	}
	h = operation.Timed(h, t.c.opts.Times)
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return err
	}
	if err := t.claimHost(ctx, h); err != nil {
		return err
	}
	for i := range domains {
		t.seenUUIDs[domains[i].UUID] = true
		for _, file := range domains[i].Disks {
			t.fileUsers[file] = domains[i].Name
		}
		if stamp := domains[i].Stamp; stamp != nil && stamp.Cluster != "" && stamp.Fleet == t.fleet {
			t.noteDomain(s.Address, &domains[i])
			if err := t.collectInstance(s, h, &domains[i]); err != nil {
				t.skipDomain(s.Address, fmt.Errorf("%s: domain %s: %w", s.Name, domains[i].Name, err))
			}
		}
	}
	return t.readPools(ctx, s.Address, h)
}

// skipDomain notes that a domain on a host is not taken over.
func (t *takeover) skipDomain(host spec.Address, reason error) {
	t.incomplete[host] = true
	t.errs = append(t.errs, reason)
}

// claimHost writes our claim, replacing that of a former cluster of the same fleet.
func (t *takeover) claimHost(ctx context.Context, h hypervisor.Host) error {
	claim, err := h.GetClaim(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
	case err != nil:
		return err
	case claim.Cluster == t.st.ClusterID:
	case claim.Fleet != t.fleet:
		return fmt.Errorf("%w: it belongs to fleet %q, this is fleet %q", hypervisor.ErrClaimed, claim.Fleet, t.fleet)
	default:
		if err := h.ReleaseClaim(ctx, claim.Cluster); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
		t.former[claim.Cluster] = true
		t.c.log.Warn("claim taken over", "former_cluster", claim.Cluster, "epoch", claim.Epoch)
	}
	if t.c.rec.Term() != t.epoch {
		return fmt.Errorf("%w: another term has begun", ErrNotLeader)
	}
	return h.SetClaim(ctx, hypervisor.Claim{
		Cluster: t.st.ClusterID, Fleet: t.fleet, Epoch: t.epoch, Endpoint: t.c.opts.Endpoint,
	})
}

// collectInstance notes the instance in a domain's stamp. Among several domains an active one wins, then the highest
// generation; an instance that is active twice is frozen. An inactive domain that is no newer than the record is
// ignored, unless the instance is frozen.
func (t *takeover) collectInstance(s *spec.Host, h hypervisor.Host, d *hypervisor.Domain) error {
	inst, err := operation.DecodeStamp(*d.Stamp)
	if err != nil {
		return err
	}
	inst.Host, inst.Phase, inst.Why = s.Address, state.Active, ""
	asRecorded, movedFrom := false, ""
	if recorded := t.recorded[inst.UUID]; recorded != nil {
		frozen := recorded.Phase == state.Frozen && t.isFree(recorded.Address)
		older := recorded.Generation >= inst.Generation && !frozen
		if older && hasGuest(d) {
			if asRecorded = recorded.Host == s.Address; !asRecorded {
				movedFrom = t.c.hostName(t.st, recorded.Host)
			}
			inst = t.mergeMovedByHand(recorded, inst)
		} else if older {
			return nil
		}
		inst.Address, inst.Generation = recorded.Address, max(recorded.Generation, inst.Generation)
	} else if other, ok := t.st.Instances.Get(string(inst.Address)); ok && inst.Incarnation <= other.Incarnation {
		return fmt.Errorf("it is stamped as %s, which is %s in the record: it was left alone",
			inst.Address, other.Domain)
	}
	if s, ok := t.st.Shelved.Get(string(inst.Address)); ok && s.Instance.UUID == inst.UUID &&
		s.Instance.Generation >= inst.Generation {
		if d.Power.Active() {
			return fmt.Errorf("%s is shelved, and an older definition of it runs: it was left alone", inst.Address)
		}
		return nil
	}
	old := t.found[inst.UUID]
	fresh := &foundInstance{
		inst: inst, host: h, definitions: 1, running: d.Power == hypervisor.PowerRunning, asRecorded: asRecorded,
		movedFrom: movedFrom,
	}
	if d.Power.Active() {
		fresh.active = []string{s.Name}
	}
	if old != nil {
		old.definitions++
		fresh.definitions = old.definitions
	}
	switch {
	case old == nil:
		t.found[inst.UUID] = fresh
	case len(old.active) > 0 && len(fresh.active) > 0:
		old.active = append(old.active, s.Name)
		old.inst.Phase, old.inst.Why, old.asRecorded = state.Frozen, "it runs on "+strings.Join(old.active, " and "),
			false
	case len(fresh.active) > 0, len(old.active) == 0 && inst.Generation > old.inst.Generation:
		t.found[inst.UUID] = fresh
	}
	if old != nil {
		t.found[inst.UUID].raiseGeneration(max(old.inst.Generation, inst.Generation))
	}
	return nil
}

// commitFindings commits the hosts' inventories, and the instances and labelled files that were found.
func (t *takeover) commitFindings(ctx context.Context, by string) error {
	seen, err := t.c.Observe(ctx, t.spec)
	if err != nil {
		return err
	}
	commands := t.revokeStuckCommands()
	for i := range t.spec.Hosts {
		s := &t.spec.Hosts[i]
		h := seen.Hosts[s.Address]
		recorded, _ := t.st.Hosts.Get(string(s.Address))
		if h != nil && h.Reachable && observe.Changed(recorded, s.Name, h) {
			commands = append(commands, state.Command{SetInventory: &state.SetInventory{
				Host: s.Address, Name: s.Name, Inventory: h.Inventory, Claimed: h.Claimed,
			}})
		}
	}
	t.skipSuccessors()
	t.skipDuplicates()
	images := t.selectLabelled(seen)
	for _, uuid := range t.sortedUUIDs() {
		inst := t.found[uuid].inst
		if f := t.found[uuid]; f.movedFrom != "" && slices.Contains(t.unread, f.movedFrom) {
			inst.Phase = state.Frozen // The running domain may be an old copy that was started by hand.
			inst.Why = fmt.Sprintf("it runs on %s, but was on %s last, which could not be looked at",
				t.c.hostName(t.st, inst.Host), f.movedFrom)
		} else if !f.running && len(t.unread) > 0 {
			inst.Phase = state.Frozen
			inst.Why = fmt.Sprintf("it doesn't run on %s, but may run on %s, which could not be looked at",
				t.c.hostName(t.st, inst.Host), strings.Join(t.unread, ", "))
		}
		inst.Generation++
		commands = append(commands, state.Command{Restore: &state.Restore{Instances: []state.Instance{*inst}, By: by}})
	}
	commands = append(commands, t.thawCommands()...)
	if images.By = by; images.Found() > 0 {
		commands = append(commands, state.Command{Restore: &images})
	}
	t.survey.By, t.survey.Whole = by, len(t.unread) == 0 && len(t.errs) == 0
	t.survey.Read = slices.DeleteFunc(t.survey.Read, func(a spec.Address) bool { return t.incomplete[a] })
	commands = append(commands, state.Command{Survey: &t.survey})
	if err := t.c.commitAll(ctx, commands); err != nil {
		return fmt.Errorf("record what was found: %w", err)
	}
	return nil
}

// thawCommands unfreezes the instances that are on no host, if all hosts were read. They are then simply missing, which
// a plan can repair.
func (t *takeover) thawCommands() []state.Command {
	var commands []state.Command
	for _, inst := range t.st.Instances.All() {
		if inst.Phase == state.Frozen && t.found[inst.UUID] == nil && len(t.unread) == 0 && t.isFree(inst.Address) {
			commands = append(commands, state.Command{Freeze: &state.Freeze{Instance: inst.Address, Thaw: true}})
		}
	}
	return commands
}

// skipSuccessors skips later incarnations of recorded addresses. The exception is when all hosts were read and none has
// the recorded incarnation: it was terminated after the archive was saved, and the later one replaces it.
func (t *takeover) skipSuccessors() {
	for _, uuid := range t.sortedUUIDs() {
		in := t.found[uuid].inst
		other, ok := t.st.Instances.Get(string(in.Address))
		switch {
		case !ok || other.UUID == uuid:
		case t.seenUUIDs[other.UUID] || !t.isFree(in.Address) || !t.hasReadAllHosts():
			delete(t.found, uuid)
			t.skipDomain(in.Host, fmt.Errorf("domain %s is stamped as %s, which is %s in the record: it was left alone",
				in.Domain, in.Address, other.Domain))
		default:
			t.c.log.Warn("a later life takes the place of one that is on no host", "instance", string(in.Address),
				"former", other.UUID, "uuid", uuid)
		}
	}
}

// hasReadAllHosts reports whether every host that could have a guest of the fleet was read, including those that left
// the spec.
func (t *takeover) hasReadAllHosts() bool {
	for a := range t.st.Hosts.All() {
		if !t.isCovered(spec.Address(a)) {
			return false
		}
	}
	return len(t.unread) == 0
}

// isCovered reports whether a recorded host needs no separate read: it is in the spec, was read already, is gone, or
// can't hold anything of the fleet.
func (t *takeover) isCovered(host spec.Address) bool {
	h, _ := t.st.Hosts.Get(string(host))
	inSpec := slices.ContainsFunc(t.spec.Hosts, func(s spec.Host) bool { return s.Address == host })
	return !(h.Claimed && !h.Gone || h.Unread) || inSpec || slices.Contains(t.survey.Gone, host) ||
		slices.Contains(t.survey.Read, host)
}

// skipDuplicates keeps only one of several instances that are stamped with the same address.
func (t *takeover) skipDuplicates() {
	best := map[spec.Address]*foundInstance{}
	for _, uuid := range t.sortedUUIDs() {
		f := t.found[uuid]
		if old := best[f.inst.Address]; old == nil || f.isPreferredTo(old) {
			best[f.inst.Address] = f
		}
	}
	for _, uuid := range t.sortedUUIDs() {
		if f := t.found[uuid]; best[f.inst.Address] != f {
			delete(t.found, uuid)
			t.skipDomain(f.inst.Host,
				fmt.Errorf("domain %s is stamped as %s too: it was left alone", f.inst.Domain, f.inst.Address))
		}
	}
}

// isPreferredTo reports whether f should be kept instead of other. An active instance wins, then the later incarnation.
func (f *foundInstance) isPreferredTo(other *foundInstance) bool {
	if a, b := len(f.active) > 0, len(other.active) > 0; a != b {
		return a
	}
	return f.inst.Incarnation > other.inst.Incarnation
}

// writeStamps stamps the found domains as ours. A failure is reported but not fatal: the instance is recorded, so the
// next takeover or redefinition writes its stamp.
func (t *takeover) writeStamps(ctx context.Context) {
	for _, uuid := range t.sortedUUIDs() {
		f := t.found[uuid]
		if f.inst.Phase == state.Frozen {
			continue
		}
		stamp, err := operation.Stamp(state.State{ClusterID: t.st.ClusterID, Fleet: t.fleet}, f.inst, "takeover")
		if err == nil {
			err = f.host.SetStamp(ctx, uuid, stamp)
		}
		if err != nil {
			t.errs = append(t.errs, fmt.Errorf("stamp of %s: %w", f.inst.Address, err))
		}
	}
}

// sortedUUIDs returns the UUIDs of the found instances, ordered by address.
func (t *takeover) sortedUUIDs() []string {
	uuids := make([]string, 0, len(t.found))
	for uuid := range t.found {
		uuids = append(uuids, uuid)
	}
	slices.SortFunc(uuids, func(a, b string) int {
		x, y := t.found[a].inst, t.found[b].inst
		return strings.Compare(string(x.Address)+x.UUID, string(y.Address)+y.UUID)
	})
	return uuids
}
