package observed

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// IdlePool is a pool that is not started, or whose storage may be missing or is unusable.
type IdlePool struct {
	Path string
	Name string // its name in libvirt; "" if it is started or not defined
	// Why is a clause that explains why the storage may be missing. If it is "", the storage is present and the pool is
	// started on demand.
	Why string
	// Lost means that recorded files are missing, together with the storage that they were on.
	Lost bool
	// NoFolder means that the folder of the pool is missing, and so has to be built before the pool can start.
	NoFolder bool `json:",omitempty"`
	// Hung means that its storage hangs, and with it any guest that has a disk there.
	Hung bool
	// Guarded means that the storage works, but that it would be unsafe for guests to use it on this host.
	Guarded bool `json:",omitempty"`
	// Cure is set if the storage is there but unusable, for the reason in Why. It tells the operator what to do.
	Cure string
}

// IsOwn reports whether the libvirt driver has defined the pool. It starts such a pool on demand, and never with its
// host, which may not have mounted the storage by then.
func (p *IdlePool) IsOwn() bool { return strings.HasPrefix(p.Name, "np-") }

// Clause describes the problem, to follow the pool's name: "pool /srv/vms CLAUSE".
func (p *IdlePool) Clause() string {
	switch {
	case p.Name == "":
		return "isn't usable: " + p.Why
	case p.Why == "":
		return fmt.Sprintf("is inactive (libvirt calls it %s)", p.Name)
	}
	return fmt.Sprintf("is inactive (libvirt calls it %s), and %s", p.Name, p.Why)
}

// Fix returns the command that makes the pool usable on the host with that URI. The operator has to judge whether
// something must be mounted first.
func (p *IdlePool) Fix(uri string) string {
	if p.Cure != "" {
		return p.Cure
	}
	if p.Name == "" || p.Lost {
		return "mount " + p.Path
	}
	start := fmt.Sprintf("virsh -c %s pool-start %s", uri, p.Name)
	if !p.IsOwn() {
		start += " && " + Lapse{Kind: "pool", Name: p.Name}.Fix(uri)
	}
	if p.NoFolder {
		return fmt.Sprintf("virsh -c %s pool-build %s && %s", uri, p.Name, start)
	}
	return start
}

// PoolProblem returns why the host can't use the pool with a path, or nil.
func (h *Host) PoolProblem(path string) *IdlePool {
	for i := range h.Idle {
		if p := &h.Idle[i]; p.Path == path && p.Why != "" {
			return p
		}
	}
	return nil
}

// UsesPool reports whether a domain of the host has a disk in the pool with a path.
func (h *Host) UsesPool(pool string) bool {
	return slices.ContainsFunc(h.Domains, func(d Domain) bool {
		return slices.ContainsFunc(d.Disks, func(disk string) bool { return path.Dir(disk) == pool })
	})
}

// OtherStorage is the IdlePool.Why of a shared directory on a host that doesn't see its marker.
const OtherStorage = "it is not the file system that the pool had, so its disks may be old copies"
