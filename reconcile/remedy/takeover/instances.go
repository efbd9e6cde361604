package takeover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// domainHost is the part of a host that a takeover needs for the domains that it has found there.
type domainHost interface {
	hypervisor.Domains
	hypervisor.Files
}

// foundInstance is an instance that was found by its stamp.
type foundInstance struct {
	inst        *state.Instance
	host        domainHost // nil if no host has its domain
	active      []string   // hosts where it is active
	definitions int        // number of hosts that define it
	running     bool       // it is running, so its location is certain
	asRecorded  bool       // it is active on its recorded host
	movedFrom   string     // its recorded host, if it seems to have been moved by hand
}

// collectInstance notes the instance in a domain's stamp. Among several domains an active one wins, then the highest
// generation; an instance that is active twice is frozen. An inactive domain that is no newer than the record is
// ignored, unless the instance is frozen.
func (t *takeover) collectInstance(s *spec.Host, h domainHost, d *hypervisor.Domain) error {
	inst, err := operation.DecodeStamp(*d.Stamp)
	if err != nil {
		return err
	}
	inst.Address, inst.Host = cmp.Or(t.addresses[inst.UUID], inst.Address), s.Address
	inst.Phase, inst.Why = state.Active, ""
	t.checkKeptSource(inst)
	inst.Stopped = inst.Stopped && !hasGuest(d) // A start writes its stamp before the record knows of it.
	asRecorded, movedFrom := false, ""
	if recorded := t.recorded[inst.UUID]; recorded != nil {
		frozen := recorded.Phase == state.Frozen && t.isFree(recorded.Address)
		older := recorded.Generation >= inst.Generation && !frozen && !t.hasFinishedSince(recorded, inst, d)
		if older && hasGuest(d) {
			if asRecorded = recorded.Host == s.Address; !asRecorded {
				movedFrom = t.Hosts.Name(t.st, recorded.Host)
			}
			inst = t.mergeMovedByHand(recorded, inst)
		} else if older {
			return nil
		}
		inst.Generation = max(recorded.Generation, inst.Generation)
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
	inst = operation.WithPoolCopies(inst, d.Disks, t.poolAt)
	old := t.found[inst.UUID]
	fresh := &foundInstance{
		inst: inst, host: h, definitions: 1, running: d.Power == hypervisor.PowerRunning, asRecorded: asRecorded,
		movedFrom: movedFrom,
	}
	if d.Power.Active() {
		fresh.active = []string{s.Name}
	}
	if old == nil {
		t.found[inst.UUID] = fresh
		return nil
	}
	old.definitions++
	fresh.definitions = old.definitions
	switch {
	case len(old.active) > 0 && len(fresh.active) > 0:
		old.active = append(old.active, s.Name)
		old.inst.Phase, old.inst.Why, old.asRecorded = state.Frozen, "it runs on "+strings.Join(old.active, " and "),
			false
	case len(fresh.active) > 0, len(old.active) == 0 && inst.Generation > old.inst.Generation:
		t.found[inst.UUID] = fresh
	}
	t.found[inst.UUID].raiseGeneration(max(old.inst.Generation, inst.Generation))
	return nil
}

// checkKeptSource forgets a kept source whose host has left the spec or been renamed since the stamp was written.
func (t *takeover) checkKeptSource(in *state.Instance) {
	source := in.KeptSource()
	if source != nil && !slices.ContainsFunc(t.spec.Hosts, func(h spec.Host) bool { return h.Address == source.Host }) {
		in.Kept = nil
	}
}

func (t *takeover) collectOrSkip(s *spec.Host, h domainHost, d *hypervisor.Domain) {
	if err := t.collectInstance(s, h, d); err != nil {
		t.skipDomain(s.Address, fmt.Errorf("%s: domain %s: %w", s.Name, d.Name, err))
	}
}

// poolAt returns the pool of a folder, which is shared only if the spec says so.
func (t *takeover) poolAt(dir string) state.Pool {
	for _, p := range t.spec.Pools {
		if spec.CanonicalPath(p.Path) == spec.CanonicalPath(dir) {
			return state.NewPool(p)
		}
	}
	return state.Pool{Path: dir}
}

// skipDomain notes that a domain on a host is not taken over.
func (t *takeover) skipDomain(host spec.Address, reason error) {
	t.incomplete[host] = true
	t.errs = append(t.errs, reason)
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
			t.Log.Warn("a later incarnation replaces one that is on no host", "instance", string(in.Address),
				"former", other.UUID, "uuid", uuid)
		}
	}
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
