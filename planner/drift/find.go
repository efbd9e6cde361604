package drift

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Finding is one difference between a host and the record.
type Finding struct {
	Kind    Kind
	Address spec.Address // the instance or host concerned
	What    string       // distinguishes findings of one kind at one address: a path, a bridge
	Host    spec.Address // where it was observed
	Message string
}

// Key identifies a finding across observations.
type Key struct {
	Kind    Kind
	Address spec.Address
	What    string
}

// Key returns the finding's key.
func (f Finding) Key() Key { return Key{f.Kind, f.Address, f.What} }

// Baseline holds the versions of the record that an observation is compared with.
type Baseline struct {
	State state.State
	// Before is the record at the time of the observation. An instance that was worked on since may have been observed
	// in mid-operation, and is skipped.
	Before state.State
	// Files returns the record as it was when the files of a pool were listed, which may be long before.
	Files func(state.Pool) state.State
	// Shared provides the files of the shared pools. Its Hosts are not read.
	Shared *observed.Fleet
	// Instance returns the address of a recorded instance by its UUID, for domains whose stamp is missing or has an old
	// address.
	Instance func(uuid string) (spec.Address, bool)
	// Ended reports whether the record has seen the instance with this UUID end; see state.EndedLives.
	Ended func(uuid string) bool
}

// At returns the differences on one host, in a deterministic order.
func (b Baseline) At(address spec.Address, seen *observed.Host) []Finding {
	if b.State.Site.Holds() || !seen.Reachable && b.State.IsRetired(address) {
		return nil // Guests and hosts are meant to be off.
	}
	f := &finder{Baseline: b, host: address, seen: seen}
	if b.State.Desired != nil {
		f.spec = b.State.Desired.Index.Hosts[address]
	}
	if seen.FailedDriver != "" {
		f.add(Host, address, "", "it is on, but "+seen.Error)
		return f.found
	}
	if !seen.Reachable {
		f.add(Host, address, "", "it "+seen.Trouble()+": "+seen.Error)
		return f.found
	}
	if planner.Replaced(b.State, address, seen.Inventory) {
		f.add(Host, address, "", "it answers as another machine")
		return f.found
	}
	if !f.checkClaim() {
		return f.found
	}
	domains := map[string]*observed.Domain{}
	for i := range seen.Domains {
		domains[seen.Domains[i].UUID] = &seen.Domains[i]
	}
	missing := map[missingNetwork]int{} // numbers of guests
	for _, a := range b.State.Residents(address) {
		switch in, ok := b.State.Instances.Get(string(a)); {
		case !ok || in.Host != address:
		case f.isStable(in):
			f.compareInstance(in, domains[in.UUID])
			f.countMissingNetworks(in, missing)
		case f.isDownDuringBackup(in, domains[in.UUID]):
			f.comparePower(in, domains[in.UUID])
		}
	}
	f.reportMissingNetworks(missing)
	f.findAlterations()
	f.findLapses()
	f.findUnexpectedDomains()
	return f.found
}

type finder struct {
	Baseline
	host  spec.Address
	spec  *spec.Host // nil if the host left the spec
	seen  *observed.Host
	found []Finding
	pools map[string]bool // the pools reported so far
}

func (f *finder) add(kind Kind, address spec.Address, object, message string) {
	f.found = append(f.found, Finding{kind, address, object, f.host, message})
}

// checkClaim reports whether the host is ours, and adds a finding if its claim is foreign or lost. The guests of other
// hosts are not compared.
func (f *finder) checkClaim() bool {
	owner := f.seen.Inventory.Owner
	recorded, ok := f.State.Hosts.Get(string(f.host))
	switch {
	case f.seen.Claimed:
		return true
	case owner != "":
		f.add(Claim, f.host, "", "it is claimed by cluster "+owner)
	case ok && recorded.Claimed && f.Before.Busy(f.host) == nil && f.State.Busy(f.host) == nil:
		f.add(Claim, f.host, "", "our claim is gone from it")
	}
	return false
}

// isStable reports whether an instance is active and has not been worked on since the observation.
func (f *finder) isStable(in *state.Instance) bool {
	if in.Phase != state.Active {
		return false
	}
	return f.IsUntouched(in.Address)
}

// isDownDuringBackup reports whether a guest is down, and nothing but a backup has worked on it since the observation.
// A backup never stops a guest. d is nil if the domain is missing.
func (f *finder) isDownDuringBackup(in *state.Instance, d *observed.Domain) bool {
	then, _ := f.Before.Instances.Get(string(in.Address))
	for _, op := range []*state.Operation{f.Before.Busy(in.Address), f.State.Busy(in.Address)} {
		if op != nil && !op.ReadsForBackup() {
			return false
		}
	}
	return then == in && in.Phase == state.Active && d != nil && !d.Held &&
		(d.Power == observed.PowerOff || d.Power == observed.PowerCrashed)
}

// IsUntouched reports whether an instance has not been worked on during or since the observation.
func (b Baseline) IsUntouched(a spec.Address) bool {
	then, _ := b.Before.Instances.Get(string(a))
	now, _ := b.State.Instances.Get(string(a))
	return then == now && b.Before.Busy(a) == nil && b.State.Busy(a) == nil
}

// compareInstance compares a recorded instance with its domain, which is nil if it is missing.
func (f *finder) compareInstance(in *state.Instance, d *observed.Domain) {
	f.compareDisks(in)
	if d == nil {
		f.add(Missing, in.Address, "", "its domain is gone")
		return
	}
	if d.Migrating || d.Held || d.Power == observed.PowerIncoming {
		return
	}
	if d.Name != in.Domain {
		f.add(Renamed, in.Address, "", fmt.Sprintf("its domain is called %s, not %s", d.Name, in.Domain))
	}
	if d.Autostart && f.State.ControlsAutostart(in) && !f.State.AsksAutostart(in.Address) {
		f.add(AutostartOn, in.Address, "",
			"libvirt's autostart is on, which could start a second copy after an evacuation")
	}
	if others := d.OtherDisks(f.State, in); len(others) > 0 {
		f.add(Disk, in.Address, "other", fmt.Sprintf("it is frozen: its domain %s; `novaplan plan` shows how to go on",
			others[0]))
		f.comparePower(in, d)
		return
	}
	diffs := planner.Difference(d, in)
	if f.State.Desired != nil {
		diffs = append(diffs, planner.Misplugged(d, in, f.State.Desired.Index.Networks, f.spec)...)
	}
	if d.Cluster == "" {
		diffs = append(diffs, "the stamp on its domain is gone")
	}
	if len(diffs) > 0 {
		f.add(Redefined, in.Address, "", strings.Join(diffs, "; "))
	}
	f.comparePower(in, d)
}

// comparePower reports only certain drift: the spec and the record agree that the guest runs, or is off, and the domain
// contradicts them.
func (f *finder) comparePower(in *state.Instance, d *observed.Domain) {
	if f.State.Desired == nil {
		return
	}
	want := f.State.Desired.Index.Instances[in.Address]
	if want == nil {
		return
	}
	switch wanted := in.WantedPower(want); {
	case wanted == spec.Stopped && in.Stopped && d.Power != observed.PowerOff && d.Power != observed.PowerCrashed:
		f.add(Running, in.Address, "", fmt.Sprintf("it is %s and wanted stopped", d.Power))
	case (wanted == spec.Running || wanted == "" || wanted == spec.Rescued && in.Rescued()) && !in.Stopped:
		switch d.Power {
		case observed.PowerOff:
			if d.MissesAutostart(in, want) {
				f.add(Autostart, in.Address, "", "it has been off since its host booted")
				return
			}
			f.add(Stopped, in.Address, "", "it is off")
		case observed.PowerCrashed:
			f.add(Crashed, in.Address, "", "it crashed")
		case observed.PowerSaved:
			f.add(Saved, in.Address, "", "it is off, its memory saved")
		case observed.PowerPaused:
			if d.PauseReason == observed.PausedByIOError {
				f.add(IOError, in.Address, "", "it is paused by an I/O error of its disk")
				return
			}
			f.add(Paused, in.Address, "", "it is paused ("+d.PauseReason+")")
		}
	}
}

// compareDisks reports the missing files of an instance, if its pool was listed. A missing pool is reported instead of
// its files.
func (f *finder) compareDisks(in *state.Instance) {
	dir := in.Pool.Dir()
	if p := f.seen.PoolProblem(dir); p != nil {
		f.reportPool(dir, p.Clause())
		return
	}
	if !slices.ContainsFunc(f.seen.Inventory.Pools, func(p state.PoolInventory) bool { return p.Path == dir }) {
		f.reportPool(dir, "is not there")
		return
	}
	if f.seen.Absent[dir].Bare && len(f.seen.Absent[dir].Names) > 1 {
		f.reportPool(dir, "shows none of them: its storage isn't mounted, or is lost")
		return
	}
	written, listed := f.seen.Written, f.seen.Listed
	var gone []string
	if in.Pool.Shared {
		written, listed, gone = f.Shared.Written, f.Shared.Listed, f.Shared.Gone[dir]
	}
	if !slices.Contains(listed, dir) && len(gone) == 0 {
		return
	}
	if then, ok := f.Files(in.Pool).Instances.Get(string(in.Address)); !ok || then != in {
		return // The instance changed after the pool was listed.
	}
	for _, d := range in.Disks {
		_, there := written[d.Path]
		if _, isGone := slices.BinarySearch(gone, d.Path); len(gone) > 0 {
			there = !isGone
		}
		if !there && !d.Borrowed && in.PoolOf(d) == in.Pool {
			f.add(Disk, in.Address, d.Path,
				fmt.Sprintf("the file of its %s disk is gone: %s", d.Role, path.Base(d.Path)))
		}
	}
}

// reportPool reports a problem of a pool once. It skips pools outside the spec, which are not observed.
func (f *finder) reportPool(dir, problem string) {
	if f.pools[dir] || f.State.Desired == nil {
		return
	}
	pools := f.State.Desired.Spec.Pools
	if len(pools) > 0 && !slices.ContainsFunc(pools, func(p spec.Pool) bool { return p.Path == dir }) {
		return
	}
	if f.pools == nil {
		f.pools = map[string]bool{}
	}
	f.pools[dir] = true
	f.add(Pool, f.host, dir, fmt.Sprintf("pool %s, which has disks of ours, %s", dir, problem))
}

// missingNetwork is something that guests are plugged into, and that their host lacks.
type missingNetwork struct {
	subject string // as a finding names it
	libvirt string // its name, if it is a libvirt network
}

// countMissingNetworks counts the NICs of an instance under each bridge or libvirt network that is missing.
func (f *finder) countMissingNetworks(in *state.Instance, missing map[missingNetwork]int) {
	if f.State.Desired == nil {
		return
	}
	for _, nic := range in.NICs {
		n := f.State.Desired.Index.Networks[nic.Network]
		switch {
		case n == nil:
		case n.LibvirtNetwork != "" && f.seen.Gaps.NoNetworks:
			missing[missingNetwork{subject: "libvirt's network driver"}]++
		case n.LibvirtNetwork != "":
			if !slices.Contains(f.seen.Inventory.Networks, n.LibvirtNetwork) {
				missing[missingNetwork{"libvirt network " + n.LibvirtNetwork, n.LibvirtNetwork}]++
			}
		default:
			bridge := n.Bridge
			if bridge == "" && f.spec != nil {
				bridge = f.spec.BridgeMappings[n.PhysicalNetwork]
			}
			if n.Unfiltered() != "" {
				device := cmp.Or(n.Macvtap, bridge)
				if device != "" && f.seen.Devices != nil && !slices.Contains(f.seen.Devices, device) {
					missing[missingNetwork{subject: "device " + device}]++
				}
				continue
			}
			if bridge != "" && !f.seen.Gaps.UnlistedBridges && !slices.Contains(f.seen.Inventory.Bridges, bridge) {
				missing[missingNetwork{subject: "bridge " + bridge}]++
			}
		}
	}
}

func (f *finder) reportMissingNetworks(missing map[missingNetwork]int) {
	bySubject := func(a, b missingNetwork) int { return cmp.Compare(a.subject, b.subject) }
	for _, network := range slices.SortedFunc(maps.Keys(missing), bySubject) {
		f.add(Network, f.host, network.subject, f.describeMissingNetwork(network, missing[network]))
	}
}

// findUnexpectedDomains reports the domains that the record has on another host, or not at all.
func (f *finder) findUnexpectedDomains() {
	for i := range f.seen.Domains {
		d := &f.seen.Domains[i]
		if d.Cluster != "" && d.Cluster != f.State.ClusterID {
			continue
		}
		address := d.Address
		in, recorded := f.State.Instances.Get(string(address))
		if !recorded || in.UUID != d.UUID {
			if now, known := f.Instance(d.UUID); known {
				address = now
				in, recorded = f.State.Instances.Get(string(address))
			}
		}
		switch {
		case recorded && in.UUID == d.UUID:
			f.reportWrongHost(in, d)
		case recorded, !f.IsUntouched(address):
		case d.Cluster != "" && !(d.Power == observed.PowerOff && f.Ended(d.UUID)):
			f.add(Unknown, address, d.Name,
				fmt.Sprintf("domain %s is stamped as %s, which the record doesn't have", d.Name, address))
		}
	}
}

// reportWrongHost reports a domain whose instance is recorded on another host. It skips an inactive old definition,
// which housekeeping removes.
func (f *finder) reportWrongHost(in *state.Instance, d *observed.Domain) {
	if in.Host == f.host || !f.isStable(in) || d.Migrating || d.Power == observed.PowerIncoming {
		return
	}
	active := d.Power == observed.PowerRunning || d.Power == observed.PowerPaused
	if !active &&
		(d.Generation < in.Generation || planner.LeftByAbandonedMigration(f.State, in, f.host, d.Generation)) {
		return
	}
	f.add(Elsewhere, in.Address, string(f.host),
		fmt.Sprintf("it is %s on %s and recorded on %s", d.Power, f.host.Short(), in.Host.Short()))
}
