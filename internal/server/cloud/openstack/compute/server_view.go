package compute

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func showBriefly(r *rest.Request, s *cloud.Server) rest.Object {
	return rest.Object{"id": s.ID, "name": s.Name, "links": links(r, "servers", s.ID)}
}

// showEditedServer returns a server as the answer to an update or a rebuild has it.
func showEditedServer(r *rest.Request, s *cloud.Server) rest.Object {
	if r.Version >= 75 {
		o := showOneServer(r, s)
		delete(o, "OS-EXT-SRV-ATTR:user_data")
		return o
	}
	o := showBasics(r, s)
	o["addresses"] = showPlainAddresses(r, s)
	addServerGroups(r, s, o)
	return o
}

// showOneServer is showServer plus the fields that lists omit.
func showOneServer(r *rest.Request, s *cloud.Server) rest.Object {
	o := showServer(r, s)
	addServerGroups(r, s, o)
	return o
}

func addServerGroups(r *rest.Request, s *cloud.Server, o rest.Object) {
	if r.Version < 71 {
		return
	}
	o["server_groups"] = []string{}
	if s.Block().Group != "" {
		o["server_groups"] = []string{r.View.IDOf(s.Block().Group)}
	}
}

// showBasics returns the fields that are no extensions of Nova's first API.
func showBasics(r *rest.Request, s *cloud.Server) rest.Object {
	image := r.View.IDOf(s.Image())
	o := showBriefly(r, s)
	maps.Copy(o, rest.Object{
		"status": s.Status(), "tenant_id": r.View.ProjectID(s.Address.Tenant()), "user_id": s.User(),
		"metadata": metadataOf(s), "hostId": hostID(r, s, hostOfServer(s)), "flavor": showServerFlavor(r, s),
		"image":   rest.Object{"id": image, "links": links(r, "images", image)[1:]},
		"created": rest.Time(s.Created), "updated": rest.Time(s.Updated), "addresses": showAddresses(r, s),
		"accessIPv4": s.Attribute(attrAccessIPv4), "accessIPv6": s.Attribute(attrAccessIPv6),
		"OS-DCF:diskConfig": cmp.Or(s.Attribute(attrDiskConfig), "MANUAL"),
	})
	if s.BootVolume() != "" {
		o["image"] = ""
	}
	switch s.Status() {
	case "ACTIVE", "BUILD", "REBUILD", "RESIZE", "VERIFY_RESIZE", "MIGRATING":
		o["progress"] = 0
	case "ERROR":
		o["fault"] = showFault(s.Fault)
	}
	locked := s.Block().Locked
	addSince(r, o, 9, "locked", locked != "")
	addSince(r, o, 19, "description", rest.OrNull(s.Attribute(cloud.AttrDescription)))
	addSince(r, o, 26, "tags", tagsOf(s))
	addSince(r, o, 63, "trusted_image_certificates", nil)
	addSince(r, o, 73, "locked_reason", rest.OrNull(strings.TrimPrefix(locked, lockedWithoutReason)))
	return o
}

func addSince(r *rest.Request, o rest.Object, minor int, field string, value any) {
	if r.Version >= minor {
		o[field] = value
	}
}

func showFault(f *state.Fault) rest.Object {
	o := rest.Object{"code": 500, "created": rest.Time(f.At), "message": f.Message}
	if len(f.Detail) > 0 {
		o["details"] = strings.Join(f.Detail, "\n")
	}
	return o
}

func showServer(r *rest.Request, s *cloud.Server) rest.Object {
	o := showBasics(r, s)
	var launched time.Time
	if s.Have != nil && s.Power != "" {
		launched = s.Have.CreatedAt
	}
	maps.Copy(o, rest.Object{
		"key_name": rest.OrNull(r.View.NameOf(s.Block().Keypair)), "config_drive": "True",
		"OS-EXT-AZ:availability_zone": zoneOfServer(r, s),
		"OS-SRV-USG:launched_at":      rest.MicroTime(launched), "OS-SRV-USG:terminated_at": nil,
		"OS-EXT-STS:task_state": rest.OrNull(string(s.Task)), "OS-EXT-STS:vm_state": s.VMState(),
		"OS-EXT-STS:power_state":               powerStates[s.Power],
		"os-extended-volumes:volumes_attached": showAttachedVolumes(r, s),
	})
	if groups := r.View.SecurityGroupsOf(s); len(groups) > 0 {
		o["security_groups"] = rest.Map(groups, func(g cloud.SecurityGroup) rest.Object {
			return rest.Object{"name": g.Name}
		})
	}
	addSince(r, o, 90, "OS-EXT-SRV-ATTR:hostname", s.Block().Name)
	if r.View.IsAdmin() {
		addAdminFields(r, s, o)
	}
	return o
}

// powerStates are Nova's numbers. A guest that isn't built has 0.
var powerStates = map[spec.Power]int{
	spec.Running: 1, spec.Rescued: 1, spec.Paused: 3, spec.Stopped: 4, spec.Shelved: 4, spec.Suspended: 4,
}

func addAdminFields(r *rest.Request, s *cloud.Server, o rest.Object) {
	const prefix = "OS-EXT-SRV-ATTR:"
	host, domain := rest.OrNull(hostOfServer(s)), ""
	if s.Have != nil {
		domain = s.Have.Domain
	}
	o[prefix+"host"], o[prefix+"hypervisor_hostname"], o[prefix+"instance_name"] = host, host, domain
	index, _ := strconv.Atoi(s.Attribute(cloud.AttrLaunchIndex))
	for field, value := range (rest.Object{
		"hostname": s.Block().Name, "reservation_id": rest.OrNull(s.Attribute(cloud.AttrReservation)),
		"launch_index": index, "kernel_id": "", "ramdisk_id": "", "root_device_name": "/dev/vda",
		"user_data": nil, // It is sealed, and opened only for the guest.
	}) {
		addSince(r, o, 3, prefix+field, value)
	}
	addSince(r, o, 16, "host_status", hostStatus(r, s))
}

func hostStatus(r *rest.Request, s *cloud.Server) string {
	switch {
	case s.Host == nil:
		return ""
	case r.View.State.ModeOf(s.Host) == spec.ModeFenced:
		return "DOWN"
	case r.View.State.ModeOf(s.Host) != spec.ModeActive || r.View.State.Disabled(s.Host.Address) != nil:
		return "MAINTENANCE"
	}
	if seen := r.View.Observed.Hosts[s.Host.Address]; seen != nil && seen.Reachable {
		return "UP"
	}
	return "UNKNOWN"
}

func hostOfServer(s *cloud.Server) string {
	if s.Host == nil {
		return ""
	}
	return s.Host.Name
}

func zoneOfServer(r *rest.Request, s *cloud.Server) string {
	if s.Host != nil {
		return r.View.ZoneOf(s.Host)
	}
	return r.View.NameOf(s.Block().Zone)
}

// hostID tells a project which of its servers share a host, and nothing about other projects.
func hostID(r *rest.Request, s *cloud.Server, host string) string {
	if host == "" {
		return ""
	}
	sum := sha256.Sum224([]byte(r.View.ProjectID(s.Address.Tenant()) + host))
	return hex.EncodeToString(sum[:])
}

func metadataOf(s *cloud.Server) map[string]string {
	if metadata := s.Metadata(); metadata != nil {
		return metadata
	}
	return map[string]string{}
}

// showServerFlavor returns a reference to the flavor or, from 2.47 on, its contents.
func showServerFlavor(r *rest.Request, s *cloud.Server) rest.Object {
	if r.Version < 47 {
		id := r.View.IDOf(s.Flavor())
		return rest.Object{"id": id, "links": links(r, "flavors", id)[1:]}
	}
	size, extra := r.View.State.Desired.SizeOf(s.Block()), map[string]string{}
	if s.Have != nil {
		size = s.Have.Nominal()
	}
	if f := r.View.State.Desired.Index.Flavors[s.Flavor()]; f != nil {
		size.DiskMiB = int64(f.Disk)
		maps.Copy(extra, f.ExtraSpecs)
	}
	gib := func(mib int64) int64 { return (mib + 1023) / 1024 }
	return rest.Object{
		"original_name": r.View.NameOf(s.Flavor()), "vcpus": size.VCPUs, "ram": size.MemoryMiB,
		"disk": gib(size.DiskMiB), "ephemeral": gib(size.EphemeralMiB), "swap": size.SwapMiB, "extra_specs": extra,
	}
}

// showAddresses returns the assigned addresses by the names of their networks.
func showAddresses(r *rest.Request, s *cloud.Server) map[string][]rest.Object {
	all := map[string][]rest.Object{}
	if s.Have == nil {
		return all
	}
	for _, nic := range s.Have.NICs {
		for ip := range nic.IPs {
			version, network := 4, r.View.NameOf(nic.Network)
			if strings.Contains(ip, ":") {
				version = 6
			}
			all[network] = append(all[network], rest.Object{
				"version": version, "addr": ip, "OS-EXT-IPS:type": "fixed", "OS-EXT-IPS-MAC:mac_addr": nic.MAC,
			})
		}
	}
	return all
}

// showPlainAddresses is showAddresses without the fields of extensions.
func showPlainAddresses(r *rest.Request, s *cloud.Server) map[string][]rest.Object {
	all := showAddresses(r, s)
	for network, addresses := range all {
		all[network] = rest.Map(addresses, func(a rest.Object) rest.Object {
			return rest.Object{"version": a["version"], "addr": a["addr"]}
		})
	}
	return all
}

func showAttachedVolumes(r *rest.Request, s *cloud.Server) []rest.Object {
	return rest.Map(r.View.VolumesOf(s), func(vol *cloud.Volume) rest.Object {
		o := rest.Object{"id": vol.ID}
		addSince(r, o, 3, "delete_on_termination", vol.DeleteOnTermination)
		return o
	})
}
