package hypervisor

import (
	"context"
	"time"
)

// System describes how a host's distribution has set up libvirt. The zero value of a field means that it is unknown.
// Package distro turns it into advice.
type System struct {
	// Family is inferred from traces that packagers leave. It may choose the words of advice, or a quicker way to the
	// same result. No disk's safety may rest on it.
	Family   Family        `json:"family,omitempty"`
	Daemons  Daemons       `json:"daemons,omitempty"`
	Security SecurityModel `json:"security,omitempty"`
	QEMUUser *User         `json:"qemu_user,omitempty"`
}

// Family is a group of distributions that package libvirt alike.
type Family string

// The families.
const (
	FamilyDebian Family = "Debian"
	FamilyUbuntu Family = "Ubuntu"
	FamilyRHEL   Family = "RHEL" // also Rocky, AlmaLinux and CentOS Stream
	FamilyFedora Family = "Fedora"
	FamilySUSE   Family = "SUSE"
	FamilyArch   Family = "Arch"
)

// Daemons says how libvirt's drivers are spread over processes.
type Daemons string

// The two layouts.
const (
	DaemonsMonolithic Daemons = "monolithic" // libvirtd
	DaemonsModular    Daemons = "modular"    // virtqemud, virtstoraged and so on
)

// SecurityModel is the mandatory access control with which libvirt confines QEMU.
type SecurityModel string

// The security models, by libvirt's names.
const (
	SecurityNone     SecurityModel = "none"
	SecuritySELinux  SecurityModel = "selinux"
	SecurityAppArmor SecurityModel = "apparmor"
)

// User is a user and group of a host.
type User struct {
	UID int `json:"uid"`
	GID int `json:"gid"`
}

// Inspector is implemented by hosts that can find out more about their system than HostInfo does. The calls are too
// costly for every observation.
type Inspector interface {
	// ReadDaemons returns the layout of the daemons that run.
	ReadDaemons(ctx context.Context) (Daemons, error)
	// ReadClock compares the host's clock with this machine's.
	ReadClock(ctx context.Context) (ClockReading, error)
	// ReadLabel returns the SELinux context of a directory or else of its nearest parent, or "" if it has none.
	ReadLabel(ctx context.Context, dir string) (string, error)
	// ReadKernelSetting returns a one-digit setting in /proc or /sys, or ErrNotFound.
	ReadKernelSetting(ctx context.Context, file string) (string, error)
}

// ClockReading is the difference between two clocks.
type ClockReading struct {
	Ahead       time.Duration // negative if the host's clock is behind
	Uncertainty time.Duration // the most by which Ahead can be wrong
}
