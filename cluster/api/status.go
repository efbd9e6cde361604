package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) lookRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "status", Method: http.MethodPost, Path: "/v1/status", Tags: []string{"look"},
		Summary:      "What is there, beside what a spec wants; hosts are looked at",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, func(ctx context.Context, req *in[wire.StatusRequest]) (*out[*wire.Status], error) {
		desired, err := decode(req.Body.Spec)
		if err != nil {
			return nil, err
		}
		s, err := h.status(ctx, desired)
		return &out[*wire.Status]{Body: s}, err
	})
	h.getRoutes()
	h.inspectRoutes()
	h.consoleRoutes()
}

// FleetStatus is GET /v1/status for a caller in the same process, who is spared encoding all instances.
func (h *Handler) FleetStatus(ctx context.Context) (*wire.Status, error) {
	s, err := h.status(ctx, nil)
	if err != nil {
		return nil, AsError(err)
	}
	return s, nil
}

// status looks at the hosts; for a stale answer only the record counts.
func (h *Handler) status(ctx context.Context, desired *spec.Spec) (*wire.Status, error) {
	seen := &planner.Observed{}
	var told map[string][]planner.GuestAddress
	if !callOf(ctx).stale {
		var err error
		guests := h.askGuests(ctx)
		defer guests()
		if seen, err = h.Planner.Observe(ctx, desired); err != nil {
			return nil, err
		}
		told = guests()
	}
	st := h.Planner.State().HostsAs(desired)
	if desired == nil {
		desired = inForce(st)
	}
	keeping := h.keeping()
	s := statusOfFleet(st, desired, seen, h.Shared || keeping != nil)
	addGuestAddresses(s, told)
	h.addActivity(s, st)
	s.Keeping = keeping
	if h.Folder != nil {
		s.Folder = h.Folder()
	}
	if h.Unheeded != nil {
		s.Unheeded = h.Unheeded()
	}
	return s, nil
}

// statusOfFleet joins the record, a spec and what was seen. Kept: a controller is there that does by itself what is
// due.
func statusOfFleet(st state.State, desired *spec.Spec, seen *planner.Observed, kept bool) *wire.Status {
	s := &wire.Status{
		FormatVersion: wire.StatusFormat, Fleet: st.Fleet, Cluster: st.ClusterID, Mode: string(st.Mode),
		Revision: st.Revision,
		Hosts:    []wire.Host{}, Instances: []wire.Instance{}, Pending: []wire.Pending{}, Trash: []wire.Trash{},
	}
	for _, r := range st.Revisions.All() {
		if r.Number == st.Revision {
			s.AppliedAt, s.AppliedBy = r.At, r.By
		}
	}
	view := newFleetView(st, desired, seen)
	view.kept = kept
	for i := range desired.Hosts {
		s.Hosts = append(s.Hosts, view.host(&desired.Hosts[i]))
	}
	s.Instances = view.instances()
	for _, o := range st.Operations.All() {
		if !o.Phase.Final() {
			s.Pending = append(s.Pending,
				wire.Pending{Operation: fromOperation(o), Reason: wire.Reason(o.Reason), Started: o.Started})
		}
	}
	for _, p := range st.Plans.All() {
		s.Waiting = append(s.Waiting, fromPending(p))
	}
	for _, one := range st.Snapshots.All() {
		s.Snapshots = append(s.Snapshots, view.snapshot(one))
	}
	for _, v := range st.Volumes.All() {
		s.Volumes = append(s.Volumes, wire.Volume{
			Address: string(v.Address), Serial: st.SerialOf(v), Instance: string(v.Instance),
			Host: string(v.Host), HostName: view.hostName(v.Host), Shared: v.Pool.Shared, Path: v.Path,
			SizeMiB: v.Bytes >> 20,
		})
	}
	for _, t := range st.Trash.All() {
		trash := wire.Trash{Instance: string(t.Instance), Host: string(t.Host), Expires: t.Expires, Disks: []string{}}
		for _, d := range t.Disks {
			trash.Disks = append(trash.Disks, d.Path)
		}
		s.Trash = append(s.Trash, trash)
	}
	return s
}

func (v *fleetView) snapshot(s *state.DiskSnapshot) wire.DiskSnapshot {
	how := "guest off"
	switch {
	case s.Still:
		how = "file systems frozen"
	case s.Running:
		how = "guest running, as after a power cut"
	}
	return wire.DiskSnapshot{
		Address: string(s.Address), Instance: string(s.Instance), Host: string(s.Host), Path: s.Disk.Path,
		DiskMiB: int64(s.Image().MinDisk), At: s.At, How: how,
		Kept: v.desired.Index.Images[s.Address] != nil, Backup: s.BackupOf != "", Rotated: v.st.Rotates(s),
	}
}

// fleetView joins the record, the spec and what was seen.
type fleetView struct {
	st      state.State
	desired *state.Desired
	seen    *planner.Observed
	zones   map[spec.Address]string
	domains map[string]placed          // by UUID
	twice   map[string][]spec.Address  // the hosts of those that run on several, by UUID
	modes   map[spec.Address]spec.Mode // of the spec in force
	shared  map[string]bool            // paths of pools that hosts share
	kept    bool                       // what is due is done without an apply
}

type placed struct {
	host   spec.Address
	domain *planner.Domain
}

func newFleetView(st state.State, desired *spec.Spec, seen *planner.Observed) *fleetView {
	v := &fleetView{
		st: st, desired: st.Desired, seen: seen,
		zones: zoneNames(desired), domains: map[string]placed{}, modes: map[spec.Address]spec.Mode{},
		shared: map[string]bool{},
		twice:  map[string][]spec.Address{},
	}
	if v.desired == nil || v.desired.Spec != desired { // the spec in force has its index already
		v.desired = state.NewDesired(desired)
	}
	for i := range desired.Pools {
		v.shared[desired.Pools[i].Path] = desired.Pools[i].Shared
	}
	for _, h := range inForce(st).Hosts {
		v.modes[h.Address] = h.Mode
	}
	for address, o := range seen.Hosts {
		for i := range o.Domains {
			d := &o.Domains[i]
			had, ok := v.domains[d.UUID]
			if ok && standsFor(d) == 2 && standsFor(had.domain) == 2 && !v.sameMachine(had.host, address) {
				if v.twice[d.UUID] == nil {
					v.twice[d.UUID] = []spec.Address{had.host}
				}
				v.twice[d.UUID] = append(v.twice[d.UUID], address)
			}
			if !ok || standsFor(d) > standsFor(had.domain) ||
				standsFor(d) == standsFor(had.domain) && d.Generation > had.domain.Generation {
				v.domains[d.UUID] = placed{address, d}
			}
		}
	}
	return v
}

// standsFor ranks the domains of one instance: a running, paused or saved one, then an incoming one, then one that is
// off.
func standsFor(d *planner.Domain) int {
	switch d.Power {
	case planner.PowerOff, planner.PowerCrashed:
		return 0
	case planner.PowerIncoming:
		return 1
	}
	return 2
}

func (v *fleetView) host(h *spec.Host) wire.Host {
	out := wire.Host{
		Address: string(h.Address), Name: h.Name, Zone: v.zones[h.Zone], Mode: string(h.Mode), Wanted: string(h.Mode),
		URI: h.URI, State: "unknown",
	}
	if mode, ok := v.modes[h.Address]; ok {
		out.Mode = string(mode)
	}
	inventory := state.Inventory{}
	used := state.Usage{}
	recorded, ok := v.st.Hosts.Get(string(h.Address))
	if ok {
		inventory, used = recorded.Inventory, recorded.Used
	}
	out.Unread = planner.Unread(v.st, h.Address, v.seen.Hosts[h.Address])
	if out.Mode == string(spec.ModeDrain) || out.Wanted == string(spec.ModeDrain) {
		out.OtherGuests = planner.Strangers(v.st, v.seen.Hosts[h.Address])
	}
	if o := v.seen.Hosts[h.Address]; o != nil {
		out.LastSeen, out.Error = o.LastSeen, o.Error
		out.State = hostState(o, v.st.ClusterID)
		if o.Reachable {
			inventory = o.Inventory
		}
	}
	limits := state.Limits(v.desired, h.Address, &inventory)
	out.Instances = used.Instances
	out.VCPUs = wire.Use{
		Used: int64(used.VCPUs), Foreign: int64(inventory.Foreign.VCPUs),
		Total: int64(limits.VCPUs), Limit: limits.AllowedVCPUs(), Ratio: limits.Ratios.CPU,
	}
	out.Memory = wire.Use{
		Used: used.MemoryMiB, Foreign: inventory.Foreign.MemoryMiB,
		Total: limits.MemoryMiB, Limit: limits.AllowedMemoryMiB(), Ratio: limits.Ratios.RAM,
	}
	out.Pools = v.pools(h, &inventory, limits.Ratios.Disk)
	out.Disk = wire.Use{Used: used.DiskMiB, Total: limits.DiskMiB, Ratio: limits.Ratios.Disk}
	for _, p := range out.Pools {
		out.Disk.Foreign += p.Other
		out.Disk.Limit += p.Limit
	}
	out.Disk.Limit += out.Disk.Foreign
	if len(out.Pools) == 0 { // never looked at
		out.Disk.Limit = limits.AllowedDiskMiB()
	}
	return out
}

// pools tells what the pools of a host have, and what is promised of them.
func (v *fleetView) pools(h *spec.Host, inventory *state.Inventory, ratio float64) []wire.Pool {
	var pools []wire.Pool
	for i := range inventory.Pools {
		seen := &inventory.Pools[i]
		pool := state.Pool{Path: seen.Path, Shared: v.shared[seen.Path]}
		room := state.RoomOf(v.desired, h.Address, inventory, pool)
		pools = append(pools, wire.Pool{
			Path: pool.Dir(), Shared: pool.Shared, Size: room.SizeMiB, Free: seen.AvailableMiB,
			Promised: v.st.PoolUsed(h.Address, pool), Written: seen.WrittenMiB, Other: seen.OtherMiB,
			Limit: room.AllowedMiB(ratio),
		})
	}
	return pools
}

func hostState(o *planner.HostObservation, cluster string) string {
	switch {
	case !o.Reachable:
		return "unreachable"
	case o.Inventory.Owner != "" && o.Inventory.Owner != cluster:
		return "foreign"
	case !o.Claimed:
		return "unclaimed"
	}
	return "up"
}

// instances lists those of the spec in spec order, then those that only the record has.
func (v *fleetView) instances() []wire.Instance {
	out := make([]wire.Instance, 0, len(v.desired.Spec.Instances))
	for i := range v.desired.Spec.Instances {
		want := &v.desired.Spec.Instances[i]
		have, placed := v.st.Instances.Get(string(want.Address))
		if s, shelved := v.st.Shelved.Get(string(want.Address)); shelved && !placed {
			out = append(out, v.shelved(want, s))
			continue
		}
		out = append(out, v.instance(want, have))
	}
	for address, have := range v.st.Instances.All() {
		if v.desired.Index.Instances[spec.Address(address)] == nil {
			out = append(out, v.instance(nil, have))
		}
	}
	for address, s := range v.st.Shelved.All() {
		if v.desired.Index.Instances[spec.Address(address)] == nil {
			out = append(out, v.shelved(nil, s))
		}
	}
	return out
}

// shelved is an instance that is on no host.
func (v *fleetView) shelved(want *spec.Instance, s *state.Shelved) wire.Instance {
	out := v.instance(want, &s.Instance)
	out.Host, out.HostName, out.Domain, out.State = "", "", "", string(spec.Shelved)
	out.Note = fmt.Sprintf("since %s, images in %s", s.At.UTC().Format("2006-01-02 15:04"), s.Pool.Dir())
	return out
}

func (v *fleetView) instance(want *spec.Instance, have *state.Instance) wire.Instance {
	out := wire.Instance{State: "absent", Wanted: "absent", Addresses: []string{}, NICs: []wire.NIC{}}
	if want != nil {
		out.Address, out.Name, out.Wanted, out.Flavor = string(want.Address), want.Name, string(want.State),
			string(want.Flavor)
		if f := v.desired.Index.Flavors[want.Flavor]; f != nil {
			out.VCPUs, out.MemoryMiB, out.DiskMiB = f.VCPUs, int64(f.RAM), int64(f.Disk)
		}
	}
	if have == nil {
		return out
	}
	out.Address, out.Name, out.Flavor = string(have.Address), have.Name, string(have.Flavor)
	size := have.Nominal()
	out.VCPUs, out.MemoryMiB, out.DiskMiB = size.VCPUs, size.MemoryMiB, have.Size.TotalDiskMiB()
	out.Host, out.HostName, out.UUID, out.Domain, out.Note = string(have.Host), v.hostName(have.Host), have.UUID,
		have.Domain, have.Why
	for _, nic := range have.NICs {
		out.NICs = append(out.NICs, wire.NIC{Name: nic.Name, Network: string(nic.Network), MAC: nic.MAC, IP: nic.IP})
		if nic.IP != "" {
			out.Addresses = append(out.Addresses, nic.IP)
		}
	}
	out.State, out.Locked = v.power(have), lockOf(v.st, have.Address)
	v.place(&out, have)
	if want != nil && have.Kept != nil && out.Note == "" {
		how, at := planner.EndOfWindow(want, have)
		when := "itself at"
		if !v.kept {
			when = "with the first apply after"
		}
		out.Note = fmt.Sprintf("resized from %s: confirm or revert; %ss %s %s",
			have.Kept.Flavor.Short(), how, when, at.UTC().Format("2006-01-02 15:04"))
	}
	return out
}

// lockOf returns why an instance is locked by the spec in force, "" when it isn't.
func lockOf(st state.State, address spec.Address) string {
	if st.Desired == nil {
		return ""
	}
	if in := st.Desired.Index.Instances[address]; in != nil {
		return in.Locked
	}
	return ""
}

func (v *fleetView) hostName(address spec.Address) string {
	if h := v.desired.Index.Hosts[address]; h != nil {
		return h.Name
	}
	if h, ok := v.st.Hosts.Get(string(address)); ok {
		return h.Name
	}
	return address.Short()
}

// inSpecWords says what a domain does in the words of an instance's state, so that both can be compared.
func inSpecWords(p planner.Power) string {
	switch p {
	case planner.PowerOff:
		return string(spec.Stopped)
	case planner.PowerSaved:
		return string(spec.Suspended)
	}
	return string(p)
}

// power says what the instance does, as far as it was seen.
func (v *fleetView) power(have *state.Instance) string {
	if have.Phase != state.Active {
		return string(have.Phase)
	}
	if p, ok := v.domains[have.UUID]; ok {
		if p.domain.Migrating {
			return "migrating"
		}
		if have.Rescued() && p.domain.Power == planner.PowerRunning {
			return string(spec.Rescued)
		}
		return inSpecWords(p.domain.Power)
	}
	if o := v.seen.Hosts[have.Host]; o == nil || !o.Reachable {
		return "unknown"
	}
	return "missing"
}
