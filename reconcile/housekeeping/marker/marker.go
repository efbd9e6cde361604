// Package marker gives shared directories their identity; see [state.PoolIdentity]. Begin at [Keeper.Identify].
// Package sharedpool holds the hosts to it.
package marker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/sharedpool"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// patience is how long a host may take to show a new marker, or a write of its guest.
const patience = 5 * time.Second

// Keeper makes and deletes the markers of one fleet.
type Keeper struct {
	*reach.Fleet
	Guard *sharedpool.Guard
}

// Identify gives each shared directory with disks an identity; see state.PoolIdentity. It asks no host about a
// pool that has one, and whose marker the last observation has seen.
func (k *Keeper) Identify(ctx context.Context) error {
	st, seen := k.Record.State(), k.LastObservation()
	if st.Restoration.NeedsTakeover() || seen == nil {
		return nil
	}
	errs := []error{k.forgetUnshared(ctx)}
	for i := range st.Whole().Pools {
		block := &st.Whole().Pools[i]
		if !block.Shared || !block.Traits().Files {
			continue
		}
		p := &sharedFolder{k: k, st: st, seen: seen, block: block, dir: path.Clean(block.Path)}
		var err error
		switch id := st.IdentityOf(st.Whole(), p.dir); {
		case id.Binds() && k.Guard.Witness(st.Whole(), id) != nil:
		case id.Binds():
			err = p.followWrites(ctx)
		case st.PoolUsed("", state.NewPool(*block)) > 0:
			err = p.identify(ctx)
		case id != nil:
			err = k.note(ctx, state.NotePoolIdentity{Identity: *id, Forget: true})
		}
		if err != nil && !errors.Is(err, hypervisor.ErrNoSpace) { // A full pool needs attention already.
			errs = append(errs, fmt.Errorf("identity of %s: %w", p.dir, err))
		}
	}
	return errors.Join(errs...)
}

func (k *Keeper) note(ctx context.Context, note state.NotePoolIdentity) error {
	return commit.One(ctx, k.Record, state.Command{NotePoolIdentity: &note})
}

// Retire deletes, through a host that is about to be released, the markers of the pools that the fleet no longer
// shares. If that host can't, another may.
func (k *Keeper) Retire(ctx context.Context, host spec.Address) (err error) {
	for _, id := range k.findUnshared() {
		if k.deleteMarker(ctx, host, id) {
			err = errors.Join(err, k.note(ctx, state.NotePoolIdentity{Identity: *id, Forget: true}))
		}
	}
	return err
}

// forgetUnshared is Retire through any host. A marker that none can delete stays behind, which is harmless.
func (k *Keeper) forgetUnshared(ctx context.Context) (err error) {
	for _, id := range k.findUnshared() {
		for _, host := range reach.KnownHosts(k.Record.State()) {
			if k.deleteMarker(ctx, host, id) {
				break
			}
		}
		err = errors.Join(err, k.note(ctx, state.NotePoolIdentity{Identity: *id, Forget: true}))
	}
	return err
}

// findUnshared returns the identities of the pools that no host is to share any more, and that have no disks.
func (k *Keeper) findUnshared() (all []*state.PoolIdentity) {
	st := k.Record.State()
	for dir, id := range st.PoolIdentities.All() {
		isIt := func(p state.Pool) bool { return p.Shared && path.Clean(p.Dir()) == dir }
		isDeclared := slices.ContainsFunc(st.Whole().Pools, func(p spec.Pool) bool { return isIt(state.NewPool(p)) })
		if (!isDeclared || len(st.Whole().Hosts) == 0) && !slices.ContainsFunc(st.PoolsInUse(), isIt) {
			all = append(all, id)
		}
	}
	return all
}

// deleteMarker reports whether a host has seen the very marker, and deleted it.
func (k *Keeper) deleteMarker(ctx context.Context, host spec.Address, id *state.PoolIdentity) bool {
	st := k.Record.State()
	if o := k.LastObservation().Hosts[host]; o == nil || !o.Claimed {
		return false
	}
	h, err := k.OpenClaimed(ctx, st, host)
	if err != nil {
		return false
	}
	if changed, _ := sharedpool.ReadMarker(ctx, st, h, id.Path); changed != id.Changed {
		return false
	}
	// A host without a libvirt pool for the folder deletes nothing, and reports no error.
	_ = disk.Delete(ctx, h, hypervisor.Pool{Path: id.Path, Shared: true}, st.PoolMarker())
	changed, err := sharedpool.ReadMarker(ctx, st, h, id.Path)
	return err == nil && changed == 0
}

// sharedFolder is the work of Identify in one pool.
type sharedFolder struct {
	k     *Keeper
	st    state.State
	seen  *observed.Fleet
	block *spec.Pool
	dir   string
}

// disksOn returns the disks in the pool of a host's guests, and those of them whose guests run.
func (p *sharedFolder) disksOn(host spec.Address) (all, open []string) {
	runs := map[string]bool{}
	if o := p.seen.Hosts[host]; o != nil {
		for i := range o.Domains {
			runs[o.Domains[i].UUID] = o.Domains[i].Power == observed.PowerRunning
		}
	}
	for _, a := range p.st.Residents(host) {
		in, ok := p.st.Instances.Get(string(a))
		for i := 0; ok && in.Host == host && i < len(in.Disks); i++ {
			if d := in.Disks[i]; path.Dir(d.Path) == p.dir && !d.CDROM {
				if all = append(all, d.Path); runs[in.UUID] {
					open = append(open, d.Path)
				}
			}
		}
	}
	return all, open
}

// findHosts returns the hosts that can use the pool, with the best one to mark it first. It returns none if they can't
// speak for the pool: a host with guests in it is missing, or one host stands alone beside silent ones.
func (p *sharedFolder) findHosts() (hosts []spec.Address) {
	anySilent, best := false, 0
	isIt := func(has state.PoolInventory) bool { return has.Path == p.block.Path }
	for i := range p.st.Whole().Hosts {
		h := &p.st.Whole().Hosts[i]
		o, isFenced := p.seen.Hosts[h.Address], p.st.ModeOf(h) == spec.ModeFenced
		all, open := p.disksOn(h.Address)
		isSilent := o == nil || !o.Reachable
		if isSilent || isFenced || o.Gaps.NoStorage || o.PoolProblem(p.block.Path) != nil ||
			!slices.ContainsFunc(o.Inventory.Pools, isIt) {
			if len(all) > 0 && !isFenced {
				return nil
			}
			anySilent = anySilent || isSilent && (!isFenced || len(all) > 0)
			continue
		}
		hosts = append(hosts, h.Address)
		if merit := 1 + min(len(all), 1) + min(len(open), 1); o.Claimed && merit > best {
			last := len(hosts) - 1
			hosts[0], hosts[last], best = hosts[last], hosts[0], merit
		}
	}
	if best == 0 || anySilent && len(hosts) < 2 {
		return nil
	}
	return hosts
}

// identify marks the pool through one host, and records which of the others don't see that marker.
func (p *sharedFolder) identify(ctx context.Context) error {
	hosts := p.findHosts()
	if len(hosts) == 0 {
		return nil
	}
	id, err := p.mark(ctx, hosts[0])
	if err != nil {
		return err
	}
	others := hosts[1:]
	ctimes, errs := make([]int64, len(others)), make([]error, len(others))
	loop.Parallel(len(others), p.k.Parallel, func(i int) { ctimes[i], errs[i] = p.read(ctx, others[i], id) })
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for i, changed := range ctimes {
		if changed != id.Changed {
			id.Dissenters = append(id.Dissenters, reach.HostName(p.st, others[i]))
		}
	}
	if reflect.DeepEqual(p.st.IdentityOf(p.st.Whole(), p.dir), &id) {
		return nil
	}
	return p.k.note(ctx, state.NotePoolIdentity{Identity: id})
}

// mark returns the identity of the directory on a host, and makes the marker if it has none.
func (p *sharedFolder) mark(ctx context.Context, host spec.Address) (state.PoolIdentity, error) {
	id := state.PoolIdentity{Path: p.dir, Generation: p.block.Generation, Host: reach.HostName(p.st, host)}
	h, err := p.k.OpenClaimed(ctx, p.st, host)
	if err != nil {
		return id, err
	}
	id.Changed, err = sharedpool.ReadMarker(ctx, p.st, h, p.dir)
	if err != nil || id.Changed != 0 {
		return id, err
	}
	pool := disk.HostPool(state.NewPool(*p.block))
	if _, err := h.EnsurePool(ctx, pool); err != nil {
		return id, err
	}
	_, err = h.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: p.st.PoolMarker(), Format: "raw", Bytes: 512})
	if err != nil && !errors.Is(err, hypervisor.ErrExists) {
		return id, err
	}
	id.Changed, err = sharedpool.ReadMarker(ctx, p.st, h, p.dir)
	if err == nil && id.Changed == 0 {
		err = fmt.Errorf("%s doesn't tell when %s was made", id.Host, p.st.PoolMarker())
	}
	return id, err
}

// read returns the ctime of the marker on a host.
func (p *sharedFolder) read(ctx context.Context, host spec.Address, id state.PoolIdentity) (int64, error) {
	conn, err := p.k.Open(ctx, host)
	if err != nil {
		return 0, err
	}
	h := timed.Wrap(conn, p.k.Limits)
	// This has libvirt scan its pool, if it has one, so that each later look is a single call.
	_, _ = h.GetVolume(ctx, disk.HostPool(state.NewPool(*p.block)), p.st.PoolMarker())
	changed, err := sharedpool.ReadMarker(ctx, p.st, h, p.dir)
	if err == nil && changed != id.Changed && loop.Sleep(ctx, patience) == nil { // NFS may show a new file late.
		changed, err = sharedpool.ReadMarker(ctx, p.st, h, p.dir)
	}
	return changed, err
}

// followWrites gives the pool a new identity on a host where a running guest is seen to write to its disk, if all
// hosts see the same marker there. So a marker that was deleted, or changed by chown or a hard link, needs nobody's word.
// Only a guest counts that novaplan has started or checked, because libvirt's autostart may start one on an old copy.
func (p *sharedFolder) followWrites(ctx context.Context) error {
	hosts := slices.Sorted(maps.Keys(p.seen.Hosts))
	writes := make([]bool, len(hosts))
	loop.Parallel(len(hosts), p.k.Parallel, func(i int) { writes[i] = p.isWrittenOn(ctx, hosts[i]) })
	if !slices.Contains(writes, true) {
		return nil
	}
	id, err := p.mark(ctx, hosts[slices.Index(writes, true)])
	if err != nil || !p.isSeenByAll(ctx, id) {
		return err
	}
	return p.k.note(ctx, state.NotePoolIdentity{Identity: id})
}

// isSeenByAll reports whether every host that may have the pool answers, and has the marker of an identity.
func (p *sharedFolder) isSeenByAll(ctx context.Context, id state.PoolIdentity) bool {
	hosts := p.st.Whole().Hosts
	differs := make([]bool, len(hosts))
	loop.Parallel(len(hosts), p.k.Parallel, func(i int) {
		h, o := &hosts[i], p.seen.Hosts[hosts[i].Address]
		isIt := func(has state.PoolInventory) bool { return has.Path == p.block.Path }
		switch disks, _ := p.disksOn(h.Address); {
		case p.st.ModeOf(h) == spec.ModeFenced:
			differs[i] = len(disks) > 0
		case o == nil || !o.Reachable || o.Gaps.NoStorage:
			differs[i] = true
		case len(disks) > 0 || o.PoolProblem(p.block.Path) != nil || slices.ContainsFunc(o.Inventory.Pools, isIt):
			changed, err := p.read(ctx, h.Address, id)
			differs[i] = err != nil || changed != id.Changed
		}
	})
	return !slices.Contains(differs, true)
}

func (p *sharedFolder) isWrittenOn(ctx context.Context, host spec.Address) bool {
	_, open := p.disksOn(host)
	doubted := p.k.Guard.DoubtedFiles(ctx, host)
	if open = slices.DeleteFunc(open, func(file string) bool { return doubted[file] }); len(open) == 0 {
		return false
	}
	h, err := p.k.OpenClaimed(ctx, p.st, host)
	if err != nil {
		return false
	}
	before, _ := h.StatFiles(ctx, open)
	if len(before) == 0 || loop.Sleep(ctx, patience) != nil {
		return false
	}
	after, _ := h.StatFiles(ctx, open)
	return slices.ContainsFunc(open, func(file string) bool {
		was, now := before[file], after[file]
		// A program that copies a file with its times leaves a later ctime.
		return was.Modified != 0 && now.Modified > was.Modified && now.Changed == now.Modified
	})
}
