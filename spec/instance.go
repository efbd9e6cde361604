package spec

import (
	"slices"
	"time"
)

// Power is the desired power state of an instance.
type Power string

// The desired power states.
const (
	Running   Power = "running"
	Stopped   Power = "stopped"
	Paused    Power = "paused"
	Suspended Power = "suspended"
	Shelved   Power = "shelved"
	Rescued   Power = "rescued"
)

// HostLoss is the policy for an instance whose disks are on a fenced host.
type HostLoss string

// LossWait waits for the host to return. LossRebuild rebuilds the instance from its image on another host, without its
// data.
const (
	LossWait    HostLoss = "wait"
	LossRebuild HostLoss = "rebuild"
	LossRestore HostLoss = "restore" // from its replica or its newest backup
)

// WhenStalled is the policy for a guest that was paused because it couldn't write to its disk.
type WhenStalled string

// The policies for a stalled guest. With the zero value it is resumed once its pools have room.
const (
	StalledLeave  WhenStalled = "leave"
	StalledResume WhenStalled = "resume"
)

// WhenOff is the policy for a guest that powered off although it should be running.
type WhenOff string

// OffRestart starts the guest again, with a delay that grows on each repetition. OffStop leaves it off until the next
// apply. OffLeave leaves it off even then.
const (
	OffRestart WhenOff = "restart"
	OffStop    WhenOff = "stop"
	OffLeave   WhenOff = "leave"
)

// MaxUserData is the largest user data that an instance may have, in bytes: Nova's limit.
const MaxUserData = 64 << 10

// Instance is the desired state of one virtual machine. Instances of one block share their maps and slices: treat
// everything reachable from an Instance as immutable.
type Instance struct {
	Address Address `json:"address"`
	Name    string  `json:"name"` // host name in the guest and slug of the domain; default label or label-key
	Source  Source  `json:"source,omitzero"`

	Flavor  Address `json:"flavor"`
	Image   Address `json:"image"`
	Pool    Address `json:"pool,omitempty"` // "": the default pool, or the one that it is in
	Zone    Address `json:"zone,omitempty"`
	Host    Address `json:"host,omitempty"` // pinned to this host
	Group   Address `json:"group,omitempty"`
	Keypair Address `json:"keypair,omitempty"`
	State   Power   `json:"state"`
	// Autostart has libvirt start the guest with its host, while it is meant to run there.
	Autostart bool `json:"autostart,omitempty"`
	// KeypairUser is the user to whom the guest's agent gives Keypair, also after an edit. With "", a guest gets its
	// key at its first boot only.
	KeypairUser string `json:"keypair_user,omitempty"`
	// Adopt takes the place of Image.
	Adopt *Adopt `json:"adopt,omitempty"`
	// RescueImage is the image that the instance boots while it is rescued; "" means Image.
	RescueImage Address `json:"rescue_image,omitempty"`
	// Display applies from the guest's next start.
	Display Display `json:"display,omitempty"`

	CDROMs    []CDROM      `json:"cdrom,omitempty"`
	BootOrder []BootDevice `json:"boot_order,omitempty"` // see Boots
	// Properties are image properties that take precedence over those of Image.
	Properties map[string]string `json:"properties,omitempty"`
	XMLPatch   []XMLEdit         `json:"xml_patch,omitempty"` // made in order, whenever the domain is defined
	Devices    []Device          `json:"device,omitempty"`    // of its host, which it therefore stays on
	// SMBIOSUUID is what the guest reads as its machine's UUID, in lower case; "" is the instance's own.
	SMBIOSUUID string `json:"smbios_uuid,omitempty"`

	UserData    Secret            `json:"user_data,omitzero"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	ConfigDrive ConfigDrive       `json:"config_drive,omitzero"`
	NICs        []NIC             `json:"nics,omitempty"`
	Attach      []Attach          `json:"attach,omitempty"`
	// AdminPass is the entry admin_pass of the metadata; see AdminPassKey.
	AdminPass Secret `json:"admin_pass,omitzero"`
	// UserDataRebuildOnChange makes an edit of UserData rebuild the instance.
	UserDataRebuildOnChange bool `json:"user_data_rebuild_on_change,omitempty"`
	// SecurityGroups filter the traffic of the instance's NICs. If nil, everything but spoofed packets passes.
	SecurityGroups []Address `json:"security_groups,omitempty"`

	SameHost      []Address `json:"same_host,omitempty"`
	DifferentHost []Address `json:"different_host,omitempty"`
	DependsOn     []Address `json:"depends_on,omitempty"`

	// IgnoreObstacles lists the subjects of an adopted guest's obstacles that don't keep it from being shut down.
	// For other guests see MovesDespite.
	IgnoreObstacles []string `json:"ignore_obstacles,omitempty"`

	// ShutdownTimeoutWritten is set if the block has a shutdown_timeout that equals DefaultShutdownTimeout. Any other
	// value is written anyway. A written one allows cutting the power.
	ShutdownTimeoutWritten bool `json:"shutdown_timeout_written,omitempty"`

	Locked          string        `json:"locked,omitempty"` // the reason; "" is unlocked
	ShutdownTimeout time.Duration `json:"shutdown_timeout,omitempty"`
	TrashRetention  time.Duration `json:"trash_retention,omitempty"`
	OnHostLoss      HostLoss      `json:"on_host_loss,omitempty"` // "" is wait
	Priority        int           `json:"priority,omitempty"`     // higher ones are evacuated first
	OnPoweroff      WhenOff       `json:"on_poweroff,omitempty"`  // "": the cluster's drift settings apply
	OnCrash         WhenOff       `json:"on_crash,omitempty"`
	OnIOError       WhenStalled   `json:"on_io_error,omitempty"`
	Backup          *Backup       `json:"backup,omitempty"`  // nil: no backups
	Replica         *Replica      `json:"replica,omitempty"` // nil: no replica
	Resize          *Resize       `json:"resize,omitempty"`  // nil: resizes need no confirmation
	Update          *Update       `json:"update,omitempty"`
	Ready           *Ready        `json:"ready,omitempty"` // nil: a guest that runs counts as ready
	Lifecycle       Lifecycle     `json:"lifecycle,omitzero"`
}

// NIC is one network interface of an instance, in the order of the blocks.
type NIC struct {
	Name    string  `json:"name,omitempty"` // label of the nic block, default "nic<n>"; the MAC derives from it
	Network Address `json:"network"`
	FixedIP string  `json:"fixed_ip,omitempty"`
	MAC     string  `json:"mac,omitempty"`
	Model   string  `json:"model,omitempty"` // "" is virtio
	Slot    int     `json:"slot,omitempty"`  // the number of its PCI Express slot, as the guest sees it; 0 is none

	FixedIPv6 string   `json:"fixed_ipv6,omitempty"` // in the network's IPv6CIDR
	ExtraIPs  []string `json:"extra_ips,omitempty"`  // further addresses, in either subnet
	VLAN      int      `json:"vlan,omitempty"`       // the tag that the host adds and strips; 0 is none
	// Disconnected shows the guest a card without a link.
	Disconnected bool `json:"disconnected,omitempty"`

	PortSecurity     PortSecurity `json:"port_security,omitempty"`
	AllowedAddresses []string     `json:"allowed_addresses,omitempty"` // additional source addresses
	Allow            []string     `json:"allow,omitempty"`             // some of Allowances, sorted
}

// Guarded reports whether the NIC sets port_security, allowed_addresses or allow explicitly.
func (n NIC) Guarded() bool { return n.PortSecurity != "" || len(n.AllowedAddresses)+len(n.Allow) > 0 }

// PortSecurity selects whether a NIC's traffic is filtered by the instance's security groups and against spoofed
// addresses.
type PortSecurity string

// The zero value means PortSecurityOn, except for guests created before novaplan had security groups, which stay
// unfiltered.
const (
	PortSecurityOn  PortSecurity = "on"
	PortSecurityOff PortSecurity = "off"
)

// Update limits how many instances of a block or group may be interrupted at once.
type Update struct {
	MaxParallel    int           `json:"max_parallel"`
	MinHealthyTime time.Duration `json:"min_healthy_time,omitempty"`
	// AutoRevert gives a guest that doesn't get ready its old disks or size back.
	AutoRevert bool `json:"auto_revert,omitempty"`
}

// Lifecycle holds Terraform's meta-arguments.
type Lifecycle struct {
	PreventDestroy bool     `json:"prevent_destroy,omitempty"`
	IgnoreChanges  []string `json:"ignore_changes,omitempty"`
}

// References returns pointers to the fields in which an instance refers to blocks that it needs; unset ones are "". An
// attribute that holds a reference must be listed here, so that renames, -target and the checks between stacks see it.
func (in *Instance) References() []*Address {
	list := []*Address{&in.Flavor, &in.Image, &in.Pool, &in.Zone, &in.Host, &in.Group, &in.Keypair, &in.RescueImage}
	for i := range in.SecurityGroups {
		list = append(list, &in.SecurityGroups[i])
	}
	for i := range in.NICs {
		list = append(list, &in.NICs[i].Network)
	}
	for i := range in.Attach {
		list = append(list, &in.Attach[i].Volume)
	}
	for i := range in.CDROMs {
		list = append(list, &in.CDROMs[i].Image)
	}
	if in.Backup != nil { // Whoever writes through the pointers must clone it first.
		list = append(list, in.Backup.References()...)
	}
	return list
}

// Ignores reports whether lifecycle.ignore_changes names the attribute, or all.
func (in *Instance) Ignores(name string) bool {
	return slices.Contains(in.Lifecycle.IgnoreChanges, name) || slices.Contains(in.Lifecycle.IgnoreChanges, "all")
}

// Defaults of an instance.
const (
	DefaultShutdownTimeout = 60 * time.Second
	DefaultTrashRetention  = 24 * time.Hour
	DefaultMinHealthyTime  = 10 * time.Second // of an update block
	DefaultBackupsKept     = 7
)

// ShutdownPatience is how long a guest whose power must not be cut may take to shut down, at least.
const ShutdownPatience = 10 * time.Minute

// HasShutdownTimeout reports whether the block has a shutdown_timeout.
func (in *Instance) HasShutdownTimeout() bool {
	return in.ShutdownTimeoutWritten || in.ShutdownTimeout != DefaultShutdownTimeout
}

// WithoutWrittenDefaults returns s without Instance.ShutdownTimeoutWritten, for a record whose level lacks that. The
// loader sets it for a block that earlier versions took as well. It doesn't modify s.
func (s *Spec) WithoutWrittenDefaults() *Spec {
	if !slices.ContainsFunc(s.Instances, func(in Instance) bool { return in.ShutdownTimeoutWritten }) {
		return s
	}
	plain := *s
	plain.Instances = slices.Clone(s.Instances)
	for i := range plain.Instances {
		plain.Instances[i].ShutdownTimeoutWritten = false
	}
	return &plain
}

// Interruptions returns how many instances of the block or group may be interrupted at once.
func (u *Update) Interruptions() int {
	if u == nil || u.MaxParallel < 1 {
		return 1
	}
	return u.MaxParallel
}

// Reverts reports whether AutoRevert is set. u may be nil.
func (u *Update) Reverts() bool { return u != nil && u.AutoRevert }

// MovesDespite returns the devices of the instance's patch that its block declares to be the same on every host.
func (in *Instance) MovesDespite() []string {
	if in.Adopt != nil || len(in.XMLPatch) == 0 {
		return nil
	}
	return in.IgnoreObstacles
}
