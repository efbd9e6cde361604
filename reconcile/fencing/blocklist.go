package fencing

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// A client that is cut off may have left no trace in Ceph, and a lock may be that of an earlier host. So a host's
// address is learnt while it answers, from the watchers of its guests' disks, and all clients there are blocklisted.

const (
	cephTimeout = time.Minute      // for what an operation can't do without
	cephGlance  = 10 * time.Second // for what it can
	cephRest    = time.Minute      // how long the result of the latter holds
)

// withList calls do when nobody else works on a host's entries in the blocklists.
func (f *Fencer) withList(
	ctx context.Context, host spec.Address, limit time.Duration, do func(context.Context) error,
) error {
	unlock, err := f.lists.Lock(ctx, host)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return do(ctx)
}

var errNoPool = errors.New("the applied spec has no such pool")

func (f *Fencer) loginOf(pool string) (hypervisor.CephLogin, error) {
	if f.env.Blocklist == nil {
		return hypervisor.CephLogin{}, errors.New("this process runs none of Ceph's programs")
	}
	for _, p := range f.state().Whole().Pools {
		if p.Path == pool && p.Ceph != nil {
			key, err := f.env.Unseal(p.Ceph.Key)
			return hypervisor.CephLogin{Monitors: p.Ceph.Monitors, User: p.Ceph.User, Key: key}, err
		}
	}
	return hypervisor.CephLogin{}, errNoPool
}

func (f *Fencer) noteClient(ctx context.Context, host spec.Address, c state.CephClient) error {
	return commit.One(ctx, f.env.Record, state.Command{NoteCephClient: &state.NoteCephClient{Host: host, Client: c}})
}

// cephVolumes returns the paths of an instance's disks in declared Ceph pools, by pool.
func cephVolumes(in *state.Instance) map[string][]string {
	byPool := map[string][]string{}
	for _, d := range in.Disks {
		if d.IsInCeph() && !d.Borrowed {
			byPool[path.Dir(d.Path)] = append(byPool[path.Dir(d.Path)], d.Path)
		}
	}
	return byPool
}

// ShutOut fails unless a silent host can never again write to an instance's disks that have no lock. A host that is off
// is blocklisted too if that is possible, in case its switch or its operator is wrong.
func (f *Fencer) ShutOut(ctx context.Context, host spec.Address, in *state.Instance) error {
	if mutant.SkipBlocklist {
		return nil
	}
	st := f.state()
	isOff := st.IsPoweredOff(host)
	if why := st.WriterRisk(host, in); !isOff && why != "" {
		return errors.New(why)
	}
	for pool, volumes := range cephVolumes(in) {
		err := f.withList(ctx, host, cephTimeout, func(ctx context.Context) error {
			if !isOff {
				return f.block(ctx, host, pool, volumes)
			}
			if key := restKey(host, pool, "block"); !f.isResting(key) && st.BlocklistObstacle(host, pool) == "" {
				if err := f.block(ctx, host, pool, volumes[:1]); err != nil {
					f.env.Log.Warn("a host that is off is not blocklisted", "host", string(host), "error", err)
				}
				f.rested.Store(key, time.Now())
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("it can't be blocklisted in %s: %w", pool, err)
		}
	}
	return nil
}

func restKey(host spec.Address, pool, task string) [3]string {
	return [3]string{string(host), pool, task}
}

func (f *Fencer) isResting(key [3]string) bool {
	last, ok := f.rested.Load(key)
	return ok && time.Since(last.(time.Time)) < cephRest
}

// block blocklists a host, unless one of the volumes has a client that may be that host at another address.
func (f *Fencer) block(ctx context.Context, host spec.Address, pool string, volumes []string) error {
	login, err := f.loginOf(pool)
	if err != nil {
		return err
	}
	for _, volume := range volumes {
		if err := f.checkClients(ctx, login, host, volume); err != nil {
			return err
		}
	}
	c := f.state().CephClientOf(host, pool)
	if !c.Blocked {
		// Once it is recorded, the host's guests must end before it is let in, whether Ceph has taken the entry or not.
		if err := f.env.Blocklist.CheckAccess(ctx, login); err != nil {
			return err
		}
		c.Blocked = true
		if err := f.noteClient(ctx, host, c); err != nil {
			return err
		}
	}
	for _, address := range c.Addresses {
		if err := f.env.Blocklist.Block(ctx, login, address); err != nil {
			return err
		}
	}
	return nil
}

// checkClients fails if a volume has a client at an address that is no host's, and the host may be on. It also
// shows that this process reaches Ceph, before the record has an entry that only Ceph can end.
func (f *Fencer) checkClients(ctx context.Context, login hypervisor.CephLogin, host spec.Address, volume string) error {
	if f.state().IsPoweredOff(host) { // Its guests don't wait long for a Ceph that is silent, only for one that is slow.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cephGlance)
		defer cancel()
	}
	clients, err := f.env.Blocklist.ListClients(ctx, login, volume)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	st, unknown := f.state(), slices.Concat(clients.Watchers, clients.Lockers)
	for _, h := range st.Hosts.All() {
		known := st.CephClientOf(h.Address, path.Dir(volume)).Addresses
		unknown = slices.DeleteFunc(unknown, func(address string) bool { return slices.Contains(known, address) })
	}
	if len(unknown) > 0 && !st.IsPoweredOff(host) {
		return fmt.Errorf("%s has a client at %s, where neither %s nor another host was seen", volume, unknown[0], host)
	}
	return err
}

// LetIn takes a host that is no longer fenced off the blocklists. It fails while a QEMU that was shut out is left
// there, because its memory may be older than its disks.
func (f *Fencer) LetIn(ctx context.Context, host spec.Address) error {
	if len(f.state().Blocklisted(host)) == 0 {
		return nil
	}
	return f.withList(ctx, host, cephTimeout, func(ctx context.Context) error {
		for _, c := range f.state().Blocklisted(host) {
			if mode := f.state().HostMode(host); mode == "" || mode == spec.ModeFenced {
				return nil
			}
			if err := f.unblock(ctx, host, c); err != nil {
				return fmt.Errorf("%s stays blocklisted in %s: %w", host, c.Pool, err)
			}
		}
		return nil
	})
}

func (f *Fencer) unblock(ctx context.Context, host spec.Address, c state.CephClient) error {
	if err := f.env.Fleet.CheckClean(ctx, host); err != nil {
		return err
	}
	isSame, err := f.isSameMachine(ctx, host, c)
	if err == nil {
		err = f.noteClient(ctx, host, c) // This shows that the process still leads.
	}
	if err != nil {
		return err
	}
	login, err := f.loginOf(c.Pool)
	if !isSame || errors.Is(err, errNoPool) {
		f.env.Log.Warn("the machine or the pool has left the spec, so these stay blocklisted",
			"addresses", c.Addresses, "pool", c.Pool)
		c.Addresses = nil
	} else if err != nil {
		return err
	}
	for _, address := range c.Addresses {
		if err := f.env.Blocklist.Unblock(ctx, login, address); err != nil {
			return err
		}
	}
	c.Blocked = false
	f.rested.Delete(restKey(host, c.Pool, "block"))
	f.rested.Delete(restKey(host, c.Pool, "learn"))
	return f.noteClient(ctx, host, c)
}

// isSameMachine reports whether a host is still the one that was blocklisted. A replacement is always clean.
func (f *Fencer) isSameMachine(ctx context.Context, host spec.Address, c state.CephClient) (bool, error) {
	h := f.state().Wanted().Index.Hosts[host]
	if h == nil || h.URI != c.URI {
		return false, nil
	}
	conn, err := f.env.Fleet.Connect(ctx, h)
	if err != nil {
		return false, err
	}
	info, err := conn.HostInfo(ctx)
	return info.UUID == c.Machine, err
}

// outlivesLease reports whether a guest of the host has a disk that no lease protects.
func (t *turn) outlivesLease() bool {
	st := t.state()
	return slices.ContainsFunc(st.Residents(t.host.Address), func(a spec.Address) bool {
		in, ok := st.Instances.Get(string(a))
		return ok && (len(cephVolumes(in)) > 0 || st.WriterRisk(t.host.Address, in) != "")
	})
}
