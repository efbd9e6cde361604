package cloud

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Nova's limits on what a server carries.
const (
	MaxMetadataItems = 128
	MaxText          = 255 // bytes of a name, and of a metadata key or value
	maxNICs          = 24  // the PCI slots that a guest's disks leave free
)

// maxLaunch is the most servers of one request. With their user data they fit into one entry of the log.
const maxLaunch = 500

// PoolKey is the extra spec of a flavor that names the pool for its disks.
const PoolKey = "novaplan:pool"

// Launch is a request for one or more equal servers. Flavor, Image and the others are ids.
type Launch struct {
	Name     string // with several servers, each gets a suffix
	Hostname string // the guest's, if it is to differ from the name
	// Min and Max bound the number of servers: as many are made as the quota allows. Zero means one.
	Min, Max int

	Flavor, Image string
	Zone, Host    string // names; only admins may choose a host
	// NICs is nil to use the project's only network, and empty for no network.
	NICs           []spec.NIC
	SecurityGroups []string // names or ids; for nil, see groupsOrDefault
	Keypair        string   // a name
	Group          string
	SameHost       []string
	DifferentHost  []string
	Volumes        []Attachment // it has them from its first boot

	Password   Password
	UserData   string
	Metadata   map[string]string
	Attributes map[string]string
	// Extend, if it is set, edits each server and returns further objects to commit with it.
	Extend func(server *state.Put) ([]state.Put, error)
}

// Launch commits new servers and returns them. Their hosts are chosen afterwards.
func (v *View) Launch(ctx context.Context, l Launch) ([]*Server, error) {
	l.Min = max(l.Min, 1)
	l.Max = cmp.Or(l.Max, l.Min)
	if l.Min > l.Max {
		return nil, Errorf(Invalid, "min_count must be <= max_count")
	}
	if l.Min > maxLaunch {
		return nil, Errorf(Invalid, "One request makes %d servers at most.", maxLaunch)
	}
	var made []spec.Address
	err := v.Edit(ctx, func() (puts []state.Put, err error) {
		l := v.withVolumesOfImage(l)
		block, err := v.blockFor(&l)
		if err != nil {
			return nil, AsInvalid(err)
		}
		n := l.Min
		if l.Max > n {
			n = max(n, min(l.Max, v.roomFor(&l, block)))
		}
		if n > 1 && slices.ContainsFunc(block.NICs, func(n spec.NIC) bool { return n.FixedIP+n.MAC != "" }) {
			return nil, Errorf(Invalid, "Several servers can't have one fixed IP address or port.")
		}
		if n > 1 && slices.ContainsFunc(l.Volumes, func(a Attachment) bool { return a.New == nil }) {
			return nil, Errorf(Invalid, "Cannot attach one or more volumes to multiple instances.")
		}
		groups, err := v.groupsOfLaunch(&l)
		if err != nil {
			return nil, AsInvalid(err)
		}
		putsOfGroups, err := v.setGroups(block, groups)
		if err != nil {
			return nil, err
		}
		made, puts, err = v.putsFor(&l, block, n)
		return append(puts, putsOfGroups...), err
	})
	if err != nil {
		return nil, err
	}
	var servers []*Server
	for _, a := range made {
		if s := v.ServerAt(a); s != nil {
			servers = append(servers, s)
		}
	}
	if len(servers) == 0 {
		return nil, Errorf(Conflict, "The server was deleted while it was made.")
	}
	return servers, nil
}

// putsFor returns n servers with the block, and their addresses.
func (v *View) putsFor(l *Launch, block *spec.Instance, n int) (made []spec.Address, puts []state.Put, err error) {
	reservation := "r-" + strings.ToLower(rand.Text()[:8])
	isWindows := v.bootsWindows(l, block)
	for i := range n {
		name := l.Name
		if n > 1 {
			name += "-" + strconv.Itoa(i+1)
		}
		p, in := v.NewObject("instance", name), *block
		in.Address, in.Name = p.Address, HostName(cmp.Or(l.Hostname, name))
		if isWindows && l.Hostname == "" {
			in.Name = spec.ComputerName(in.Name)
		}
		if i > 0 && l.Password.Text == "" { // No answer has one password for all, so each gets its own.
			in.AdminPass, err = v.sealPassword(l.Password, isWindows)
			if err != nil {
				return nil, nil, err
			}
		}
		p.Block.Instance, p.Task, p.Attributes = &in, string(TaskSchedule), l.Attributes
		SetAttribute(&p, AttrReservation, reservation)
		SetAttribute(&p, AttrLaunchIndex, strconv.Itoa(i))
		for _, a := range l.Volumes {
			volume, err := v.putAtLaunch(&p, a)
			if err != nil {
				return nil, nil, AsInvalid(err)
			}
			puts = append(puts, volume)
			if a.Boot {
				SetAttribute(&p, attrLaunchImage, l.Image)
				if v.State.Desired.Index.Flavors[in.Flavor].ExtraSpecs[PoolKey] == "" {
					in.Pool = volume.Block.Volume.Pool
				}
			}
		}
		if l.Extend != nil {
			more, err := l.Extend(&p)
			if err != nil {
				return nil, nil, AsInvalid(err)
			}
			puts = append(puts, more...)
		}
		made, puts = append(made, p.Address), append(puts, p)
	}
	return made, puts, nil
}

// HostName returns the host name that a guest gets from a server's name.
func HostName(name string) string {
	const longest = 63
	host := strings.ToLower(spec.GuestName(strings.ReplaceAll(name, ".", "-")))
	return spec.GuestName(host[:min(len(host), longest)])
}

// blockFor resolves a launch to the block of one server, without its address, name, groups and volumes.
func (v *View) blockFor(l *Launch) (*spec.Instance, error) {
	flavor, err := v.Flavors().Find("Flavor", l.Flavor)
	if err != nil {
		return nil, err
	}
	in := &spec.Instance{
		Flavor: flavor.Address, State: spec.Running, Metadata: l.Metadata,
		ConfigDrive:     spec.ConfigDrive{Type: spec.ConfigDrive2, Format: spec.ISO9660},
		ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		OnPoweroff: spec.OffStop, // As in Nova, a guest that powers itself off stays off.
		Resize:     confirmedByClient(),
	}
	in.Pool, err = v.PoolFor(flavor.Block.ExtraSpecs[PoolKey])
	if err != nil {
		return nil, err
	}
	for _, resolve := range []func(*Launch, *spec.Instance) error{
		v.setSystem, v.checkLaunchHardware, v.setPlace, v.setHints, v.setNICs, v.setAccess,
	} {
		if err := resolve(l, in); err != nil {
			return nil, err
		}
	}
	return in, checkMetadata(l.Metadata, v.metadataLimit(v.Tenant))
}

// imageFor returns an image that a server of the flavor can be built from.
func (v *View) imageFor(id string, flavor *spec.Flavor) (Item[spec.Image], error) {
	image, err := v.bootImage(id)
	switch {
	case err != nil:
		return Item[spec.Image]{}, AsInvalid(err)
	case image.HasVolumes():
		err = Errorf(Invalid, "Image %s holds volumes, so only a new server or volume can be made from it.", id)
	case flavor == nil:
	case flavor.RAM < image.Block.MinRAM:
		err = Errorf(Invalid, "Flavor's memory is too small for requested image: it needs %d MiB.", image.Block.MinRAM)
	case flavor.Disk > 0 && flavor.Disk < image.Block.MinDisk:
		err = Errorf(Invalid, "Flavor's disk is too small for requested image: it needs %d MiB.", image.Block.MinDisk)
	default:
		err = checkBootSecurity(flavor, image.Block.Properties)
	}
	return image.Item, err
}

// checkBootSecurity refuses a flavor that contradicts an image about the TPM or Secure Boot.
func checkBootSecurity(flavor *spec.Flavor, properties map[string]string) error {
	if _, err := new(spec.Instance).BootSecurity(flavor, properties); err != nil {
		return Errorf(Invalid, "The flavor doesn't fit the image: %s.", err)
	}
	return nil
}

// PoolFor returns the pool with a name, or the fleet's default pool for "".
func (v *View) PoolFor(name string) (spec.Address, error) {
	if name == "" {
		return v.Spec().DefaultPool(), nil
	}
	pools := v.Spec().Pools
	at := slices.IndexFunc(pools, func(p spec.Pool) bool { return p.Name == name })
	if at < 0 {
		return "", Missing("Pool", name)
	}
	return pools[at].Address, nil
}

// setPlace sets the zone and the host.
func (v *View) setPlace(l *Launch, in *spec.Instance) error {
	if zone, err := v.Zones().Named("Availability zone", l.Zone, v.Tenant); err == nil {
		in.Zone = zone.Address
	} else if l.Zone != "" && l.Zone != DefaultZone {
		return Errorf(Invalid, "The requested availability zone is not available: %s.", l.Zone)
	}
	if l.Host == "" {
		return nil
	}
	host, err := v.HostNamed(l.Host)
	if err == nil {
		in.Host = host.Address
	}
	return err
}

// HostNamed returns a host by its name, for admins.
func (v *View) HostNamed(name string) (*spec.Host, error) {
	if err := v.RequireAdmin("name a host"); err != nil {
		return nil, err
	}
	at := slices.IndexFunc(v.Spec().Hosts, func(h spec.Host) bool { return h.Name == name })
	if at < 0 {
		return nil, Missing("Compute host", name)
	}
	return &v.Spec().Hosts[at], nil
}

// setHints sets the server group, and the servers to be near or far from.
func (v *View) setHints(l *Launch, in *spec.Instance) error {
	if l.Group != "" {
		group, err := v.ServerGroups().Find("Instance group", l.Group)
		if err != nil {
			return err
		}
		in.Group = group.Address
	}
	for list, ids := range map[*[]spec.Address][]string{&in.SameHost: l.SameHost, &in.DifferentHost: l.DifferentHost} {
		for _, id := range ids {
			s, err := v.Server(id)
			if err != nil {
				return err
			}
			*list = append(*list, s.Address)
		}
	}
	return nil
}

// setNICs sets the network interfaces. It refuses a fixed address that can't be had, which would fail only later.
func (v *View) setNICs(l *Launch, in *spec.Instance) error {
	in.NICs = slices.Clone(l.NICs)
	if networks := v.DefaultNetworks(); l.NICs == nil && len(networks) > 1 {
		return Errorf(Conflict, "Multiple possible networks found, use a Network ID to be more specific.")
	} else if l.NICs == nil && len(networks) == 1 {
		in.NICs = []spec.NIC{{Network: networks[0].Address}}
	} else if l.NICs == nil && len(v.Networks()) > 0 {
		return Errorf(Conflict, "Only networks of other projects were found, use a Network ID to choose one.")
	}
	if len(in.NICs) > maxNICs {
		return Errorf(Invalid, "A server has %d network interfaces at most.", maxNICs)
	}
	for i := range in.NICs {
		nic := &in.NICs[i]
		nic.Name, nic.FixedIP = cmp.Or(nic.Name, fmt.Sprint("nic", i)), spec.CanonicalIP(nic.FixedIP)
		if filter := v.defaultFilter(v.Tenant, nic.Network); nic.MAC == "" && filter.Open {
			if slices.ContainsFunc(l.SecurityGroups, func(name string) bool { return name != DefaultGroup }) {
				return Errorf(Invalid, "Network requires port_security_enabled in order to apply security groups.")
			}
			*nic = filter.applyToBlock(*nic)
		}
		if err := cmp.Or(v.checkBootable(nic.Network), v.CheckFixedIP(nic.Network, nic.FixedIP, nic.MAC)); err != nil {
			return err
		}
	}
	return nil
}

// setAccess sets the key pair, the password and the user data.
func (v *View) setAccess(l *Launch, in *spec.Instance) (err error) {
	in.Keypair, err = v.keypairNamed(l.Keypair)
	if err != nil {
		return err
	}
	in.AdminPass, err = v.sealPassword(l.Password, v.bootsWindows(l, in))
	if err != nil {
		return err
	}
	in.UserData, err = v.sealUserData(l.UserData)
	return err
}

// keypairNamed returns the address of a key pair, or "" for the empty name.
func (v *View) keypairNamed(name string) (spec.Address, error) {
	if name == "" {
		return "", nil
	}
	keypair, err := v.Keypairs().Named("Keypair", name, v.Tenant)
	return keypair.Address, AsInvalid(err)
}

func (v *View) sealUserData(text string) (spec.Secret, error) {
	switch {
	case text == "":
		return spec.Secret{}, nil
	case len(text) > spec.MaxUserData:
		return spec.Secret{}, Errorf(Invalid, "User data has %d bytes, and the most is %d.", len(text),
			spec.MaxUserData)
	}
	return v.Sealer.Seal(text)
}

// CheckMetadata refuses metadata beyond Nova's limits.
func CheckMetadata(metadata map[string]string) error {
	return checkMetadata(metadata, MaxMetadataItems)
}

// checkServerMetadata is CheckMetadata with the quota of the server's project. What it has already may stay.
func (v *View) checkServerMetadata(s *Server, metadata map[string]string) error {
	return checkMetadata(metadata, max(len(s.Block().Metadata), v.metadataLimit(s.Address.Tenant())))
}

func checkMetadata(metadata map[string]string, most int) error {
	if len(metadata) > most {
		return Errorf(Forbidden, "Quota exceeded for metadata: it has %d items at most.", most).Because(OverQuota)
	}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		if key == "" || len(key) > MaxText || len(metadata[key]) > MaxText {
			return Errorf(Invalid, "Metadata key %.40q: keys have 1 to %[2]d bytes, and values %[2]d at most.", key,
				MaxText)
		}
	}
	return nil
}

// roomFor returns how many more servers with the block the project's quota allows. The record has the last word.
func (v *View) roomFor(l *Launch, in *spec.Instance) int {
	room, quota := int64(maxLaunch), v.State.QuotaOf(v.Project())
	if quota == nil {
		return int(room)
	}
	size, used := v.State.Desired.SizeOf(in), v.usageOf(v.Tenant)
	if l.boot() != nil {
		size.DiskMiB = 0
	}
	for _, a := range l.Volumes {
		if c, err := v.contentOfAttachment(&a); err == nil && a.New != nil {
			size.DiskMiB += min(cmp.Or(a.New.GiB, c.gib), MaxVolumeGiB) << 10
		}
	}
	for resource, each := range map[spec.Resource]int64{
		spec.QuotaInstances: 1, spec.QuotaVCPUs: int64(size.VCPUs), spec.QuotaRAM: size.MemoryMiB,
		spec.QuotaDisk: size.TotalDiskMiB(), spec.QuotaVolumes: int64(len(l.Volumes)),
	} {
		if limit, limited := quota.Limits[resource]; limited && each > 0 {
			room = min(room, (limit-used[resource])/each)
		}
	}
	return int(room)
}
