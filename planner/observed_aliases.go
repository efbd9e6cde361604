package planner

import "github.com/novaplan/novaplan/planner/observed"

// Observed holds the latest observations of the hosts. It is not replicated: each leader rebuilds it before it acts.
// See [observed.Fleet].
type Observed = observed.Fleet

// ImageSeen holds the facts known about an image before it is fetched. See [observed.Image].
type ImageSeen = observed.Image

// HostObservation is one observation of one host. See [observed.Host].
type HostObservation = observed.Host

// Inspection is a closer look at a domain that is adopted or is to be. See [observed.Inspection].
type Inspection = observed.Inspection

// Manager is another tool that has left its mark on a domain. See [observed.Manager].
type Manager = observed.Manager

// CachedImage is an image in a pool of a host. See [observed.CachedImage].
type CachedImage = observed.CachedImage

// IdlePool is a pool that is not started, or whose storage may be missing. See [observed.IdlePool].
type IdlePool = observed.IdlePool

// Domain is a libvirt domain, reduced to the facts that decisions need. See [observed.Domain].
type Domain = observed.Domain

// Link is a bridge or device of a host, with its addresses. See [observed.Link].
type Link = observed.Link

// Plug is the bridge or libvirt network that a NIC is plugged into. See [observed.Plug].
type Plug = observed.Plug

// Power is the actual power state of a domain; see hypervisor.Power. See [observed.Power].
type Power = observed.Power

// The power states.
const (
	PowerRunning  = observed.PowerRunning
	PowerPaused   = observed.PowerPaused
	PowerOff      = observed.PowerOff
	PowerSaved    = observed.PowerSaved
	PowerCrashed  = observed.PowerCrashed
	PowerIncoming = observed.PowerIncoming
)

// PausedByIOError is the PauseReason of a guest that could not write to its disk, usually because the pool is full.
const PausedByIOError = observed.PausedByIOError

// HT tells whether libvirt lists the CPU flag ht for an active guest.
type HT = observed.HT
