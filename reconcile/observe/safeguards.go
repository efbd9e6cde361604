package observe

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Reliances says which safeguards of the hosts some specs rely on. Each costs calls, so no others are read.
type Reliances struct {
	groups  bool
	bridges []linuxBridge
	folders map[spec.Address][]string      // by host; "" stands for any
	devices map[spec.Address][]spec.Device // likewise; USB devices and read-only folders
}

// linuxBridge is a bridge by its name, or else by the physical network that hosts map to it.
type linuxBridge struct {
	name, physical string
	hasTags        bool
}

// ReliancesOf returns the reliances of the applied spec and of a proposed one, which may be nil.
func ReliancesOf(st state.State, desired *spec.Spec) Reliances {
	r := Reliances{folders: map[spec.Address][]string{}, devices: map[spec.Address][]spec.Device{}}
	tagged := map[spec.Address]bool{} // Older NICs have tags on networks that don't say so.
	specs := slices.DeleteFunc([]*spec.Spec{st.Whole(), desired}, func(s *spec.Spec) bool { return s == nil })
	for _, s := range specs {
		r.groups = r.groups || len(s.SecurityGroups) > 0
		for i := range s.Instances {
			in := &s.Instances[i]
			r.groups = r.groups || len(in.SecurityGroups) > 0
			r.addDevices(st, in)
			for _, nic := range in.NICs {
				if nic.VLAN != 0 {
					tagged[nic.Network] = true
				}
			}
		}
	}
	for _, s := range specs {
		for i := range s.Networks {
			if n := &s.Networks[i]; n.Unfiltered() == "" && n.LibvirtNetwork == "" {
				hasTags := n.HasVLANs() || tagged[n.Address]
				r.bridges = append(r.bridges, linuxBridge{n.Bridge, n.PhysicalNetwork, hasTags})
			}
		}
		for _, q := range s.Quotas {
			for _, vlans := range q.VLANRanges {
				r.bridges = append(r.bridges, linuxBridge{physical: vlans.PhysicalNetwork, hasTags: true})
			}
		}
	}
	return r
}

func (r *Reliances) addDevices(st state.State, in *spec.Instance) {
	for _, d := range in.Devices {
		hosts := []spec.Address{in.Host}
		if have, ok := st.Instances.Get(string(in.Address)); ok {
			hosts = slices.Compact([]spec.Address{have.Host, cmp.Or(in.Host, have.Host)})
		}
		for _, host := range hosts {
			if d.USB != "" || d.ReadOnly {
				r.devices[host] = append(r.devices[host], d)
			} else if d.Folder != "" && !d.AllowSetuid {
				r.folders[host] = append(r.folders[host], d.Folder)
			}
		}
	}
}

// TaggedBridges returns the host's Linux bridges on which a network has VLANs, or a quota grants them.
func (r Reliances) TaggedBridges(host *spec.Host) []string {
	return r.bridgesOf(host, func(b linuxBridge) bool { return b.hasTags })
}

func (r Reliances) bridgesOf(host *spec.Host, wanted func(linuxBridge) bool) (names []string) {
	for _, b := range r.bridges {
		if name := cmp.Or(b.name, host.BridgeMappings[b.physical]); name != "" && wanted(b) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// readSafeguards notes what a host lacks of the safeguards that the specs rely on. A brief observation takes the
// driver's last answers, unless the host has been away since.
func (ob Observer) readSafeguards(ctx context.Context, v *visit) {
	host, can := hypervisor.As[hypervisor.SafeguardReader](v.conn)
	if !can || v.seen.Inventory.Owner != "" && !v.seen.Claimed && ob.Cluster != "" { // It is another cluster's.
		return
	}
	age := ob.FactsAge
	if ob.Brief {
		age = ob.FullRound
	}
	ctx, cancel := context.WithTimeout(hypervisor.WithMaxAge(ctx, age), hypervisor.Allow(v.conn, asideTimeout))
	defer cancel()
	seen := &v.seen.Safeguards
	settings := bridgeSettings{host: host}
	seen.Bypasses = ob.findBypasses(ctx, v, &settings)
	if settings.err != nil {
		seen.Unread = settings.err.Error()
		if v.before != nil {
			seen.Bypasses = v.before.Safeguards.Bypasses
		}
	}
	folders := ob.Reliances.folders
	seen.Folders = findLaxFolders(ctx, host, slices.Concat(folders[""], folders[v.block.Address]))
	seen.Devices = findUnfitDevices(ctx, v,
		slices.Concat(ob.Reliances.devices[""], ob.Reliances.devices[v.block.Address]))
	for i := range v.pools {
		s := &v.pools[i]
		if s.doubt != "" || !s.pool.Traits().Files || s.pool.AllowWorldReadable {
			continue
		}
		isOpen, err := host.MayExposeFiles(ctx, s.port())
		if isOpen || err != nil && v.before != nil && slices.Contains(v.before.Safeguards.OpenPools, s.pool.Path) {
			seen.OpenPools = append(seen.OpenPools, s.pool.Path)
		}
	}
}

// bridgeSettings reads the settings of a host's kernel until one can't be read.
type bridgeSettings struct {
	host hypervisor.SafeguardReader
	err  error
}

// read returns "0" or "1", or "" for a setting that is missing or unread.
func (s *bridgeSettings) read(ctx context.Context, elements ...string) string {
	if s.err != nil {
		return ""
	}
	value, err := s.host.ReadKernelSetting(ctx, path.Join(elements...))
	if !errors.Is(err, hypervisor.ErrNotFound) {
		s.err = err
	}
	return value
}

func (ob Observer) findBypasses(ctx context.Context, v *visit, s *bridgeSettings) (all []observed.Bypass) {
	const sysctls, devices = "/proc/sys/net/bridge", "/sys/class/net"
	present := func(bridges []string) []string {
		return slices.DeleteFunc(bridges, func(name string) bool {
			return !v.seen.Gaps.UnlistedBridges && !slices.Contains(v.seen.Inventory.Bridges, name)
		})
	}
	tagged := present(ob.Reliances.TaggedBridges(v.block))
	for _, bridge := range tagged {
		if s.read(ctx, devices, bridge, "bridge", observed.VLANFiltering) != "1" {
			all = append(all, observed.Bypass{Setting: observed.VLANFiltering, Bridge: bridge})
		}
	}
	if !ob.Reliances.groups {
		return all
	}
	if len(tagged) > 0 && s.read(ctx, sysctls, observed.FilterTagged) != "1" {
		all = append(all, observed.Bypass{Setting: observed.FilterTagged})
	}
	for _, names := range [][2]string{
		{observed.CallIPTables, "nf_call_iptables"}, {observed.CallIP6Tables, "nf_call_ip6tables"},
	} {
		// The first guest with a security group loads br_netfilter, in which these settings begin as 1.
		value := s.read(ctx, sysctls, names[0])
		if value == "1" || value == "" && !ob.runsClosedGuest(v) {
			continue
		}
		b := observed.Bypass{Setting: names[0]}
		isLoaded := func(linuxBridge) bool { return value == "0" } // Without br_netfilter no bridge filters.
		for _, bridge := range present(ob.Reliances.bridgesOf(v.block, isLoaded)) {
			if s.read(ctx, devices, bridge, "bridge", names[1]) == "1" {
				b.Except = append(b.Except, bridge)
			}
		}
		all = append(all, b)
	}
	return all
}

// runsClosedGuest reports whether a guest with a security group runs on the host.
func (ob Observer) runsClosedGuest(v *visit) bool {
	return slices.ContainsFunc(v.seen.Domains, func(d observed.Domain) bool {
		in, ok := ob.Adoptions.record.Instances.Get(string(d.Address))
		return ok && d.Power == observed.PowerRunning && in.Security != nil && in.Security.Closed &&
			slices.ContainsFunc(in.NICs, in.Guards)
	})
}

// findLaxFolders returns the folders that have a writable mount without nosuid, or else without nodev.
func findLaxFolders(
	ctx context.Context, host hypervisor.SafeguardReader, folders []string,
) map[string]observed.LaxFolder {
	if len(folders) == 0 {
		return nil
	}
	mounts, err := host.ReadMounts(ctx)
	lax := map[string]observed.LaxFolder{}
	for _, folder := range folders {
		if err != nil {
			lax[folder] = observed.LaxFolder{Unread: err.Error()}
			continue
		}
		reached := mounts.Reaching(folder)
		for _, option := range []string{"nodev", "nosuid"} { // The last one prevails.
			if at := slices.IndexFunc(reached, func(m hypervisor.Mount) bool {
				return !slices.Contains(m.Options, option) && !slices.Contains(m.Options, "ro")
			}); at >= 0 {
				lax[folder] = observed.LaxFolder{Mount: reached[at].Path, Lacks: option}
			}
		}
	}
	return lax
}

// findUnfitDevices leaves out what the host lacks or can't tell. A definition checks the devices again.
func findUnfitDevices(ctx context.Context, v *visit, devices []spec.Device) map[spec.Device]observed.UnfitDevice {
	host, can := hypervisor.As[hypervisor.DeviceChecker](v.conn)
	if !can || len(devices) == 0 {
		return nil
	}
	unfit, checked := map[spec.Device]observed.UnfitDevice{}, map[spec.Device]bool{}
	for _, d := range devices {
		if checked[d] {
			continue
		}
		checked[d] = true
		if problem, _ := host.CheckDevice(ctx, d); problem.Cure != "" {
			unfit[d] = observed.UnfitDevice{Why: problem.Why, Cure: problem.Cure}
		}
	}
	return unfit
}
