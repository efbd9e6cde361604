package spec

import (
	"slices"
	"time"
)

// Power is the state that an instance is wanted in.
type Power string

// The wanted states.
const (
	Running   Power = "running"
	Stopped   Power = "stopped"
	Paused    Power = "paused"
	Suspended Power = "suspended"
	Shelved   Power = "shelved"
	Rescued   Power = "rescued"
)

// HostLoss is what becomes of an instance whose host is said to be off and has its disks.
type HostLoss string

// It waits for the host, or is made anew elsewhere, from its image and without its data.
const (
	LossWait    HostLoss = "wait"
	LossRebuild HostLoss = "rebuild"
)

// WhenStalled is what is done about a guest that is paused because it couldn't write to its disk.
type WhenStalled string

// The choices. "" is leave.
const (
	StalledLeave  WhenStalled = "leave"
	StalledResume WhenStalled = "resume"
)

// WhenOff is what is done about a guest that went off though it is wanted running.
type WhenOff string

// It is started again, the longer after it the oftener that happens; or left off until somebody applies; or left off,
// also then.
const (
	OffRestart WhenOff = "restart"
	OffStop    WhenOff = "stop"
	OffLeave   WhenOff = "leave"
)

// MaxUserData is the largest user data that an instance may have, in bytes: Nova's limit.
const MaxUserData = 64 << 10

// Instance is one wanted virtual machine. Instances of one block share their maps and slices: treat
// everything reachable from an Instance as immutable.
type Instance struct {
	Address Address `json:"address"`
	Name    string  `json:"name"` // host name in the guest and slug of the domain; default label or label-key
	Source  Source  `json:"source,omitzero"`

	Flavor  Address `json:"flavor"`
	Image   Address `json:"image"`
	Pool    Address `json:"pool,omitempty"` // "": the only pool, or the default directory of the host
	Zone    Address `json:"zone,omitempty"`
	Host    Address `json:"host,omitempty"` // pinned to this host
	Group   Address `json:"group,omitempty"`
	Keypair Address `json:"keypair,omitempty"`
	State   Power   `json:"state"`
	// RescueImage is what it boots while it is rescued; "" is Image.
	RescueImage Address `json:"rescue_image,omitempty"`

	UserData    Secret            `json:"user_data,omitzero"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	ConfigDrive ConfigDrive       `json:"config_drive,omitzero"`
	NICs        []NIC             `json:"nics,omitempty"`
	Attach      []Attach          `json:"attach,omitempty"`
	// SecurityGroups say what passes its NICs; nil: everything that isn't forged.
	SecurityGroups []Address `json:"security_groups,omitempty"`

	SameHost      []Address `json:"same_host,omitempty"`
	DifferentHost []Address `json:"different_host,omitempty"`
	DependsOn     []Address `json:"depends_on,omitempty"`

	Locked          string        `json:"locked,omitempty"` // the reason; "" is unlocked
	ShutdownTimeout time.Duration `json:"shutdown_timeout,omitempty"`
	TrashRetention  time.Duration `json:"trash_retention,omitempty"`
	OnHostLoss      HostLoss      `json:"on_host_loss,omitempty"` // "" is wait
	OnPoweroff      WhenOff       `json:"on_poweroff,omitempty"`  // "": as the settings of the cluster say
	OnCrash         WhenOff       `json:"on_crash,omitempty"`
	OnIOError       WhenStalled   `json:"on_io_error,omitempty"` // "" is leave
	Backup          *Backup       `json:"backup,omitempty"`      // nil: none are made
	Resize          *Resize       `json:"resize,omitempty"`      // nil: nobody is asked to confirm one
	Update          *Update       `json:"update,omitempty"`
	Lifecycle       Lifecycle     `json:"lifecycle,omitzero"`
}

// NIC is one network interface of an instance, in the order of the blocks.
type NIC struct {
	Name    string  `json:"name,omitempty"` // label of the nic block, default "nic<n>"; the MAC derives from it
	Network Address `json:"network"`
	FixedIP string  `json:"fixed_ip,omitempty"`
	MAC     string  `json:"mac,omitempty"`
	Model   string  `json:"model,omitempty"` // "" is virtio

	PortSecurity     PortSecurity `json:"port_security,omitempty"`
	AllowedAddresses []string     `json:"allowed_addresses,omitempty"` // that the guest may use beside its own
}

// Guarded reports whether something is written of what the NIC may send.
func (n NIC) Guarded() bool { return n.PortSecurity != "" || len(n.AllowedAddresses) > 0 }

// PortSecurity says whether a NIC is guarded: by its instance's security groups, and against forged addresses.
type PortSecurity string

// What can be written. "" is on, but for guests of before there were security groups, which stay as they were.
const (
	PortSecurityOn  PortSecurity = "on"
	PortSecurityOff PortSecurity = "off"
)

// Backup is how often the root disk of an instance is copied, and how many of the copies are kept.
type Backup struct {
	Interval time.Duration `json:"interval"` // from one to the next
	Keep     int           `json:"keep"`
}

// Update limits how many instances of a block or group may be interrupted at once.
type Update struct {
	MaxParallel    int           `json:"max_parallel"`
	MinHealthyTime time.Duration `json:"min_healthy_time,omitempty"`
}

// Lifecycle holds Terraform's meta-arguments.
type Lifecycle struct {
	PreventDestroy bool     `json:"prevent_destroy,omitempty"`
	IgnoreChanges  []string `json:"ignore_changes,omitempty"`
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

// Interruptions returns how many instances of the block or group may be interrupted at once.
func (u *Update) Interruptions() int {
	if u == nil || u.MaxParallel < 1 {
		return 1
	}
	return u.MaxParallel
}
