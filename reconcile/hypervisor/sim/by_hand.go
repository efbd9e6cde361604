package sim

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Startup says how a libvirt network, or a pool that mounts its storage, gets started.
type Startup string

// The startups. A host that loses its power keeps them.
const (
	Autostart Startup = "autostart" // the default
	Manual    Startup = "manual"    // it is active, and has no autostart
	Transient Startup = "transient" // it is active, and has no definition
	Inactive  Startup = "inactive"  // the network is defined and stopped
)

// SetStartup sets the startup of the libvirt network with a name, or of the pool with a path.
func (w *World) SetStartup(hostName, name string, s Startup) {
	w.transact(func(t *txn) {
		h := w.host(hostName)
		h.Startups = maps.Collect(maps.All(h.Startups))
		h.Startups[name] = s
		if s == Autostart {
			delete(h.Startups, name)
		}
		t.logHost(h)
	})
}

func (h *host) withStartups(networks []hypervisor.Network) []hypervisor.Network {
	for i := range networks {
		if n, s := &networks[i], h.Startups[networks[i].Name]; s != "" && n.Kind == hypervisor.NetworkLibvirt {
			n.Active, n.Manual, n.Transient = s != Inactive, true, s == Transient
		}
	}
	return networks
}

// FindManualPool returns the pool of a path if SetStartup has taken its autostart, and otherwise nil.
func (c *conn) FindManualPool(_ context.Context, want hypervisor.Pool) (*hypervisor.ManualPool, error) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if s := c.host.Startups[want.Path]; s != "" {
		return &hypervisor.ManualPool{Name: path.Base(want.Path), Transient: s == Transient}, nil
	}
	return nil, nil
}

// ResizeFiles acts like `virsh blockresize` or `qemu-img resize --shrink` on the files that match a pattern.
func (w *World) ResizeFiles(hostName, pattern string, bytes int64) error {
	return w.actOnFiles(hostName, pattern, func(t *txn, f file) { t.resize(f, bytes) })
}

// DeleteFiles acts like rm on the files that match a pattern. Guests that have them open keep running. To a test
// that reads a disk, the content of a deleted backing file stays visible.
func (w *World) DeleteFiles(hostName, pattern string) error {
	return w.actOnFiles(hostName, pattern, func(t *txn, f file) {
		f.pool.unlinked = maps.Collect(maps.All(f.pool.unlinked))
		f.pool.unlinked[f.name] = f.volume
		f.pool.setAllocated(f.volume, 0)
		delete(f.pool.volumes, f.name)
		t.logVolume(f.pool, f.name)
	})
}

// TouchFiles acts like touch on the files that match a pattern.
func (w *World) TouchFiles(hostName, pattern string) error {
	return w.actOnFiles(hostName, pattern, func(t *txn, f file) {
		t.touch(f.volume)
		t.logVolume(f.pool, f.name)
	})
}

// DecayFiles changes a block of the files that match a pattern, as a failing disk does: no mark sees it, and they keep
// their lengths and times. The value determines the block.
func (w *World) DecayFiles(hostName, pattern string, value uint32) error {
	return w.actOnFiles(hostName, pattern, func(t *txn, f file) {
		data := f.layer().With(value)
		f.Data = data[:]
		t.logVolume(f.pool, f.name)
	})
}

// actOnFiles acts on the files that match a pattern of path.Match, whose folder must be spelled out.
func (w *World) actOnFiles(hostName, pattern string, act func(*txn, file)) error {
	err := fmt.Errorf("%s on %s: %w", pattern, hostName, hypervisor.ErrNotFound)
	w.transactAs(Cause{IsDisaster: true}, func(t *txn) {
		dir, names := path.Dir(pattern), path.Base(pattern)
		for _, p := range []*pool{w.host(hostName).pools[dir], w.shared[dir]} {
			if p == nil {
				continue
			}
			for _, name := range slices.Sorted(maps.Keys(p.volumes)) {
				if matches, _ := path.Match(names, name); matches {
					act(t, file{p.volumes[name], p, name})
					err = nil
				}
			}
		}
	})
	return err
}

func (w *World) doByHand(verb string, args []string) error {
	switch {
	case verb == "resize" && len(args) == 3:
		mib, err := strconv.ParseInt(args[2], 10, 64)
		if err != nil {
			return err
		}
		return w.ResizeFiles(args[0], args[1], mib<<20)
	case verb == "resize" || len(args) != 2:
		return fmt.Errorf("wrong number of words; the language is:\n%s", Usage)
	case verb == "delete":
		return w.DeleteFiles(args[0], args[1])
	case verb == "touch":
		return w.TouchFiles(args[0], args[1])
	}
	w.SetStartup(args[0], args[1], Startup(verb))
	return nil
}
