package hypervisor

import (
	"context"
	"io"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Target identifies a host to open and carries the spec's overrides for it.
type Target struct {
	Name     string // the host's name in the spec, for messages
	URI      string
	PeerURI  string // the URI by which other hosts reach it; "" means URI
	VirtType string // "kvm", "qemu" or "" for the best the host can do

	// Ceph returns the login for the Ceph pool with a path, or ErrNotFound. ctx is that of the call that needs it.
	// Without a login, only a pool that the host has defined can be used. It may be nil.
	Ceph func(ctx context.Context, pool string) (CephLogin, error) `json:"-"`

	// These fields size a simulated host. Real drivers ignore them, because the planner applies the overrides.
	VCPUs        int
	MemoryMiB    int64
	DiskMiB      int64
	Capabilities map[string]string
	Shape        hardware.Shape        `json:",omitzero"`
	Devices      []hardware.DeviceSpec `json:",omitempty"`
}

// Driver opens hosts of the URI schemes it knows.
type Driver interface {
	// Open returns the host without waiting for it: a host that does not answer is still returned, and
	// its calls fail with ErrUnreachable while the driver keeps redialling in the background. It
	// fails only when the target itself is wrong (bad URI, unknown scheme).
	Open(ctx context.Context, target Target) (Host, error)
}

// Merger is the part of a Driver that reads its hosts' files on the controller.
type Merger interface {
	// MergeCopies passes the data of a disk to write, in no particular order, each byte at most once, and without long
	// runs of zeros. copies are qcow2 files that the driver's hosts have written, as in a LoadRequest.
	MergeCopies(ctx context.Context, bytes int64, copies []StoredCopy, marks Bookmarks,
		write func(p []byte, offset int64) error) error
	// OpenCopies returns the disk that such files make up. It reads only what it is asked for, and isn't safe for
	// concurrent use.
	OpenCopies(bytes int64, copies []OpenCopy) io.ReaderAt
	// SumCopies is Ranges.SumRange for such a disk.
	SumCopies(bytes int64, copies []OpenCopy, s Summed) ([]PieceSum, error)
}

// Host is one hypervisor host.
type Host interface {
	Facts
	Domains
	Storage
	RawPools
	Loads
	Files
	Backups
	Snapshots
	StoredFiles
	Migration
	DiskMoves
	Layers
	Ranges
	Console
	Claims
	Certificates
	Guests
	DomainInspector
	Boots
	TPMs

	// Close closes the connection and ends all pending calls. Domains keep running.
	Close() error
}

// Boots tells a reboot of a host from a restart of libvirt, and from a broken connection.
type Boots interface {
	// MarkBoot leaves a mark on the host that lasts until it is rebooted. It may be repeated.
	MarkBoot(ctx context.Context) error
	// IsBootMarked reports whether MarkBoot was called since the host booted.
	IsBootMarked(ctx context.Context) (bool, error)
}

// Facts describes a host and its capabilities.
type Facts interface {
	// HostInfo reads the host's hardware, versions and capabilities. It also serves as the reachability check.
	HostInfo(ctx context.Context) (HostInfo, error)
	// HostLoad reads how much of the host is really in use. It omits the figures that it can't read.
	HostLoad(ctx context.Context) Load
	// GuestUse reads the resource usage of each active domain, by UUID. It doesn't wait for their jobs.
	GuestUse(ctx context.Context) (map[string]Use, error)
	// Networks lists bridges and libvirt networks that NICs could be plugged into.
	Networks(ctx context.Context) ([]Network, error)
	// BaselineCPU returns the richest CPU definition that every one of cpus (HostInfo.CPU values)
	// can run, in the same opaque form. It ignores the empty values of hosts that emulate. It returns ErrRefused for
	// CPUs of different vendors, and for models and features that the host doesn't know.
	BaselineCPU(ctx context.Context, cpus []string) (string, error)
	// ExpandCPU returns cpu as a list of features without a model. BaselineCPU accepts that form on every host, and
	// drops the features that it doesn't know.
	ExpandCPU(ctx context.Context, cpu string) (string, error)
	// ProbeKVM briefly runs a test guest without disks or network. It returns the reason why the host's KVM can't run
	// guests, or "" if it can. An error means that the test was inconclusive.
	ProbeKVM(ctx context.Context) (fault string, err error)
	// CompareCPU returns the features that the host lacks to give a guest this CPU (a Definition.CPU or
	// CPUChoice), or "" if it lacks none. It returns ErrUnsupported if the host can't compare CPUs.
	CompareCPU(ctx context.Context, cpu string) (lacks string, err error)
	// CheckPeer checks that this host can connect and log in to the peer, as it would for a migration.
	CheckPeer(ctx context.Context, peerURI string) error
	// Events delivers hints that something changed, until ctx ends. Events may be lost, so they only indicate when to
	// observe the host. A broken connection delivers EventLost, followed by EventResync once it is restored.
	Events(ctx context.Context) (<-chan Event, error)
}

// Domains manages virtual machine definitions and their power.
type Domains interface {
	// ListDomains returns all domains sorted by name, including those that novaplan doesn't manage.
	ListDomains(ctx context.Context) ([]Domain, error)
	// GetDomain returns one domain by UUID, or ErrNotFound.
	GetDomain(ctx context.Context, uuid string) (Domain, error)
	// DefineDomain creates or replaces the persistent definition with def's UUID, with autostart off. A running domain
	// keeps running and uses the new definition from its next start; only its NIC filters change at once. If the new
	// definition is refused, the old one remains. It returns ErrExists if another domain has the name.
	// Edits made by hand are kept, unless Definition.DropEdits says otherwise.
	DefineDomain(ctx context.Context, def Definition) error
	// SetFilters installs the packet filters of a domain's NICs on the host; nics are those of its definition. The
	// filters apply at once to a running guest. A migration's destination must have them before the guest arrives.
	// DefineDomain installs the filters of its definition too.
	SetFilters(ctx context.Context, uuid string, nics []NIC) error
	// DropFilters removes the filters of a domain that no longer exists on the host, as UndefineDomain does. It returns
	// ErrState while the domain exists.
	DropFilters(ctx context.Context, uuid string) error
	// PlugNIC connects a running domain's NIC, identified by its MAC, to the bridge or network that nic names. The
	// persistent definition and the guest's view of the device don't change. It returns ErrState if the domain is off,
	// ErrNotFound if it has no such NIC, and ErrRefused if the change is impossible while it runs.
	PlugNIC(ctx context.Context, uuid string, nic NIC) error
	// ChangeMedium inserts, replaces or ejects the medium in a drive of a running domain, even if the guest is using
	// it. The persistent definition doesn't change. It returns ErrState if the domain is off and ErrNotFound if it has
	// no such drive.
	ChangeMedium(ctx context.Context, uuid string, drive Drive) error
	// AttachNIC hot-plugs the NIC of def that has a MAC address, with its filter, without changing the persistent
	// definition. It returns ErrState if the domain is off, ErrExists if it has that MAC, and ErrNoSlot if it is full.
	AttachNIC(ctx context.Context, def Definition, mac string) error
	// DetachNIC asks a running guest to release a NIC. It may return before the guest has done so; Domain.MACs shows
	// the result. It returns ErrState if the domain is off and ErrNotFound if it has no such NIC.
	DetachNIC(ctx context.Context, uuid, mac string) error
	// SetStamp replaces the stamp in the persistent and, when running, the live definition. The zero stamp removes it.
	SetStamp(ctx context.Context, uuid string, stamp Stamp) error
	// StartDomain boots a defined domain. It returns ErrState if the domain is already running and ErrNotFound if it
	// was undefined. Undefining is the fence against delayed calls, so StartDomain must never create a domain that is
	// not defined.
	StartDomain(ctx context.Context, uuid string) error
	// ShutdownDomain presses the ACPI power button and returns at once. It returns ErrState if the domain is off.
	ShutdownDomain(ctx context.Context, uuid string) error
	// DestroyDomain cuts the power and keeps the definition and disks. It returns ErrState if the domain is off.
	DestroyDomain(ctx context.Context, uuid string) error
	// PauseDomain stops the vCPUs and ResumeDomain restarts them. Both return ErrState if there is nothing to do.
	PauseDomain(ctx context.Context, uuid string) error
	ResumeDomain(ctx context.Context, uuid string) error
	// SaveDomain writes the memory to the host's disk and stops the domain (managed save); the next
	// StartDomain restores it.
	SaveDomain(ctx context.Context, uuid string) error
	// AttachDisk hot-plugs a disk into a running domain without changing its persistent definition. It returns ErrState
	// if the domain is off and ErrExists if the disk is already attached.
	AttachDisk(ctx context.Context, uuid string, disk Disk) error
	// DetachDisk asks a running guest to release a disk. It may return before the guest has done so; Domain.Disks shows
	// the result. It returns ErrState if the domain is off and ErrNotFound if the disk isn't attached.
	DetachDisk(ctx context.Context, uuid, path string) error
	// LimitDisk replaces the I/O limits of a disk of a running domain. Its errors are those of DetachDisk.
	LimitDisk(ctx context.Context, uuid, path string, limits IOLimits) error
	// TuneDomain gives a running domain, and its NICs with these MACs, the limits in which now differs from was. CPU
	// shares can't be unset while it runs. It returns ErrState if the domain is off.
	TuneDomain(ctx context.Context, uuid string, macs []string, was, now spec.Tuning) error
	// ResizeDisk grows a disk of a running domain. Its errors are those of DetachDisk.
	ResizeDisk(ctx context.Context, uuid, path string, bytes int64) error
	// GrowDomain hot-plugs vCPUs and memory until a running domain has the given totals, without changing its
	// persistent definition. Memory grows in multiples of 128 MiB. It returns ErrState if the domain is off and
	// ErrRefused if the totals exceed Domain.Most.
	GrowDomain(ctx context.Context, uuid string, vcpus int, memoryMiB int64) error
	// ConfineDomain lets all threads of a running domain without NUMA cells run on these CPUs only. The persistent
	// definition doesn't change. It returns ErrState if the domain is off.
	ConfineDomain(ctx context.Context, uuid string, cpus hardware.CPUSet) error
	// UndefineDomain removes the definition of a stopped domain together with its managed save and NVRAM, but never its
	// disks. It returns ErrNotFound if the domain doesn't exist and ErrState while it runs.
	UndefineDomain(ctx context.Context, uuid string) error
	// CopyDisk writes a point-in-time copy of a domain's disk, including its backing files, into the empty qcow2 volume
	// whose path is to. A running guest keeps running. quiesced reports whether the guest agent quiesced the file
	// systems for that instant; otherwise the copy is only crash-consistent. If ctx ends, the job may last until
	// EndCopy, and the result is ErrUnknown. bytesPerSecond limits the writes into a file, unless it is 0. A copy to a
	// device has no limit, because it is a mirror, which must overtake the guest's writes.
	CopyDisk(ctx context.Context, uuid, disk, to string, bytesPerSecond int64,
		progress func(JobProgress)) (quiesced bool, err error)
	// EndCopy aborts an abandoned copy and releases its resources. It succeeds if no copy is running.
	EndCopy(ctx context.Context, uuid string) error
}

// Storage manages pools of disks. Pools are identified by path, and each driver finds or creates its own object for a
// path.
type Storage interface {
	// EnsurePool makes the pool usable and returns its size. It creates the missing directory of a local pool. For a
	// shared pool it returns ErrNotFound instead, so that nothing is written beneath an unmounted share. An inactive
	// pool is started only if its storage is known to be present, because it contains files or VouchPool was called;
	// otherwise the result is ErrState.
	EnsurePool(ctx context.Context, pool Pool) (PoolInfo, error)
	// VouchPool declares that a pool's storage is present, so that EnsurePool may start the pool even if it is empty.
	// The declaration lasts at most until the host is closed.
	VouchPool(pool Pool)
	// ListVolumes returns the pool's files in order of name, freshly scanned.
	ListVolumes(ctx context.Context, pool Pool) ([]Volume, error)
	// SelectVolumes is ListVolumes, but only the selected files have more than their Name and Path. Each of those costs
	// a call. Both return ErrTooManyFiles for a pool that can't be listed.
	SelectVolumes(ctx context.Context, pool Pool, describe Selection) ([]Volume, error)
	// GetVolume returns one volume by name, or ErrNotFound.
	GetVolume(ctx context.Context, pool Pool, name string) (Volume, error)
	// CreateVolume creates an empty volume or overlay. It returns ErrExists if the name is taken and ErrNoSpace if the
	// pool is full.
	CreateVolume(ctx context.Context, pool Pool, spec VolumeSpec) (Volume, error)
	// UploadVolume fills an existing volume with size bytes from r over a dedicated connection. progress, which may be
	// nil, receives the number of bytes sent. After an error the content is incomplete.
	UploadVolume(ctx context.Context, pool Pool, name string, r io.Reader, size int64, progress func(int64)) error
	// UploadCompared is UploadVolume for data that will have no other copy. It fails unless the volume equals the bytes
	// sent and r has no more data. The host proves that by checksums if it can, and otherwise the volume is read back.
	UploadCompared(ctx context.Context, pool Pool, name string, r io.Reader, size int64, progress func(int64)) error
	// DownloadVolume copies a volume's file, or an instant snapshot, to w over a dedicated connection.
	DownloadVolume(ctx context.Context, pool Pool, name string, w io.Writer, progress func(int64)) error
	// DownloadRange is DownloadVolume for so many bytes from an offset on, or as many as there are.
	DownloadRange(ctx context.Context, pool Pool, name string, offset, length int64, w io.Writer) error
	// ResizeVolume grows a volume that no running domain uses. An attempt to shrink it returns ErrRefused.
	ResizeVolume(ctx context.Context, pool Pool, name string, bytes int64) error
	// DeleteVolume removes the file. It returns ErrNotFound if the file doesn't exist. Only disk.Gate calls it.
	DeleteVolume(ctx context.Context, pool Pool, name string) error
}

// Migration moves running domains. The source drives it, peer to peer, so that nothing is stranded
// when the caller dies.
type Migration interface {
	// Migrate moves a running or paused domain, and returns once it is active at the destination and undefined on this
	// host. progress may be nil. After ErrAborted or ErrRefused the guest is still here, unchanged. After ErrUnknown
	// the caller must observe both hosts. Ending ctx does not abort the migration, and results in ErrUnknown.
	// The disks that are copied lose their marks, also if it fails.
	Migrate(ctx context.Context, uuid string, req MigrateRequest, progress func(JobProgress)) error
	// FindRoute tests the way that a migration's data would take from this host, without touching any guest. Without an
	// address in the request, it tries the destination's advertised address. If that is merely its host name and
	// doesn't work, it tries the host of the peer URI. A *RouteError proves that migrations fail. After any other error
	// the test was inconclusive, and the route is the best guess.
	FindRoute(ctx context.Context, req RouteRequest) (Route, error)
	// SendVolume copies a volume that nothing writes to into another, byte for byte, and compares the two. To another
	// host it takes the route of migrations; unless that is encrypted, this host must be able to log in to the other.
	// The hosts compare checksums if they can, so that the data crosses the network once; see also CallerVerifies.
	// It never creates a file. After ErrRefused the copy is incomplete and nothing writes to it. After ErrUnknown it
	// may go on until the hosts notice that the caller has gone, or EndCopy is called on both with uuid, which is that
	// of the volume's guest. progress may be nil.
	SendVolume(ctx context.Context, uuid string, req SendRequest, progress func(SendProgress)) error
	// AbortMigration asks the running migration to stop. It returns ErrState if none is running.
	AbortMigration(ctx context.Context, uuid string) error
	// HurryMigration forces the running migration to finish soon, at a cost to the guest that depends on mode. It
	// returns ErrState if no migration is running, if the migration is still copying disks rather than memory, or if
	// mode is HurryPostCopy and the migration was started without MigrateRequest.PostCopy.
	HurryMigration(ctx context.Context, uuid string, mode HurryMode) error
	// GetJob returns the domain's running job, or ErrNotFound when none runs.
	GetJob(ctx context.Context, uuid string) (JobProgress, error)
}

// Console connects to a running domain's serial port and display.
type Console interface {
	// OpenConsole copies data between rw and the serial port until either of them or ctx ends. If the console is in use
	// it returns ErrState, unless force (libvirt's flag of that name) disconnects the other user.
	OpenConsole(ctx context.Context, uuid string, rw io.ReadWriter, force bool) error
	// ConsoleLog returns up to the last limit bytes that the domain wrote to its serial port, or nil if the host has no
	// log. It returns ErrNotFound if the domain doesn't exist.
	ConsoleLog(ctx context.Context, uuid string, limit int64) ([]byte, error)
	// OpenDisplay copies data between rw and a new connection to the domain's VNC or SPICE server, until either of them
	// or ctx ends. A SPICE client needs one call for each channel. A migration ends all connections. It returns
	// ErrState if the domain runs no such server, and ErrUnsupported if the host's transport can't reach the server's
	// address.
	OpenDisplay(ctx context.Context, uuid string, protocol DisplayProtocol, rw io.ReadWriter) error
}

// Claims is a compare-and-set register on the host that determines which cluster may change it.
type Claims interface {
	// GetClaim returns the host's claim, or ErrNotFound.
	GetClaim(ctx context.Context) (Claim, error)
	// SetClaim claims the host or updates this cluster's claim. If another cluster holds the claim, it returns an
	// ErrClaimed that names the holder.
	SetClaim(ctx context.Context, claim Claim) error
	// ReleaseClaim removes the given cluster's claim. It returns ErrNotFound if the host is unclaimed and ErrClaimed if
	// another cluster holds the claim.
	ReleaseClaim(ctx context.Context, clusterID string) error
}
