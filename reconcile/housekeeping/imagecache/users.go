package imagecache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// imageUsers holds the users of the files on each host, for one round of eviction. Each host is queried once, however
// many images are concerned.
type imageUsers struct {
	hosts       map[string][]spec.Address          // hosts that may use an image, by image key
	users       map[spec.Address]map[string]string // user of each file, by host and path
	unreachable map[spec.Address]error             // hosts that didn't answer and aren't written off
}

// reasonToKeep names a user of the image, or a host that could not be queried. It returns "" if the image is known to
// be unused.
func (u *imageUsers) reasonToKeep(image *state.CachedImage) string {
	for _, a := range u.hosts[image.Key()] {
		if err := u.unreachable[a]; err != nil {
			return fmt.Sprintf("%s can't be asked whether it uses it: %v", a, err)
		}
		if user := u.users[a][imagePath(image)]; user != "" {
			return fmt.Sprintf("%s on %s uses it", user, a)
		}
	}
	return ""
}

// findImageUsers queries every host that may reach one of the images. For a shared pool that is every host of the
// fleet, including those that left the spec. Unreachable hosts that are written off are skipped. The hosts in
// answering are queried whatever the last observation says of them.
func (c *Cache) findImageUsers(
	ctx context.Context, st state.State, images []*state.CachedImage, answering ...spec.Address,
) *imageUsers {
	u := &imageUsers{
		hosts: map[string][]spec.Address{}, users: map[spec.Address]map[string]string{},
		unreachable: map[spec.Address]error{},
	}
	seen := c.LastObservation()
	ask := map[spec.Address]bool{}
	for _, image := range images {
		hosts := c.HostsReaching(st, image.Host, image.Pool)
		if image.Pool.Shared {
			for address := range st.Hosts.All() {
				hosts = append(hosts, spec.Address(address))
			}
		}
		u.hosts[image.Key()] = hosts
		for _, a := range hosts {
			switch o := seen.Hosts[a]; {
			case o != nil && o.Reachable, slices.Contains(answering, a):
				ask[a] = true
			case o != nil && o.FailedDriver != "":
				u.unreachable[a] = &hypervisor.SubdriverError{
					Subdriver: hypervisor.Subdriver(o.FailedDriver), Detail: o.Error,
				}
			case o.IsSlow(), !planner.WrittenOff(st, a):
				u.unreachable[a] = hypervisor.ErrUnreachable
				if o.HasSpoken() {
					u.unreachable[a] = hypervisor.WithSpeaker(hypervisor.ErrUnreachable, hypervisor.Speaker(o.Spoke))
				}
			}
		}
	}
	var mu sync.Mutex
	search := &overlaySearch{turn: make(chan struct{}, 1), listed: map[hypervisor.Pool]bool{}}
	c.ForEachHost(slices.Sorted(maps.Keys(ask)), func(a spec.Address) {
		users, err := c.fileUsersOn(ctx, st, a, search)
		mu.Lock()
		defer mu.Unlock()
		u.users[a] = users
		if err != nil {
			u.unreachable[a] = err
		}
	})
	return u
}

// overlaySearch lists each shared pool through the first host that has it. The gate searches only the pools of the host
// that deletes, which covers a local image but not a shared one.
type overlaySearch struct {
	turn   chan struct{} // holds a value while a host lists a shared pool
	listed map[hypervisor.Pool]bool
}

// list returns the files of a pool, or none if another host has answered for it.
func (s *overlaySearch) list(
	ctx context.Context, h hypervisor.Storage, p hypervisor.Pool,
) ([]hypervisor.Volume, error) {
	if !disk.TraitsOf(p).Overlays {
		return nil, nil
	}
	if !p.Shared {
		return h.SelectVolumes(ctx, p, disk.MayBeOverlay)
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s.listed[p] {
		return nil, nil
	}
	volumes, err := h.SelectVolumes(ctx, p, disk.MayBeOverlay)
	// An empty folder may be a bare mount point. A failure keeps every shared image.
	s.listed[p] = len(volumes) > 0 || err != nil && !errors.Is(err, hypervisor.ErrNotFound)
	return volumes, err
}

// fileUsersOn maps each backing file and domain disk on a host to the overlay or domain that uses it.
func (c *Cache) fileUsersOn(
	ctx context.Context, st state.State, address spec.Address, search *overlaySearch,
) (map[string]string, error) {
	h, err := c.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	h = timed.Wrap(h, c.Limits)
	users := map[string]string{}
	for _, p := range c.Pools(st) {
		volumes, err := search.list(ctx, h, disk.HostPool(state.NewPool(p)))
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return nil, err
		}
		for _, v := range volumes {
			if v.BackingPath != "" {
				users[v.BackingPath] = v.Path
			}
		}
	}
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range domains {
		for _, file := range d.Files() {
			users[file] = "domain " + d.Name
		}
	}
	return users, nil
}

// reportUnreachableUsers notes in the history that unused images are kept because a host can't be queried. It does so
// once per host, until the host has answered again.
func (c *Cache) reportUnreachableUsers(ctx context.Context, st state.State, u *imageUsers) error {
	c.mu.Lock()
	before := c.reportedHosts
	c.mu.Unlock()
	reported := map[spec.Address]error{}
	for a, err := range before {
		if _, asked := u.users[a]; !asked || u.unreachable[a] != nil { // This round may not have needed the host.
			reported[a] = err
		}
	}
	var notes []commit.Note
	for _, a := range slices.Sorted(maps.Keys(u.unreachable)) {
		if before[a] != nil {
			continue
		}
		reported[a] = u.unreachable[a]
		c.Log.Warn("unused images are kept: a host can't be asked whether it uses them", "host", reach.HostName(st, a),
			"why", u.unreachable[a])
		advice := `make it answer, or if it is off, say so (mode = "fenced")`
		if failed := hypervisor.FailedSubdriver(u.unreachable[a]); failed != "" {
			advice = "libvirt's " + string(failed) + " driver doesn't work there; see `novaplan doctor`"
		} else if hypervisor.SpeakerOf(u.unreachable[a]) != "" {
			advice = "see `novaplan doctor`"
		}
		notes = append(notes, commit.Note{
			Address: a, Kind: "images",
			Text: "images: unused ones are kept, for it can't be asked whether it uses them: " + advice,
		})
	}
	if _, err := commit.Notes(ctx, c.Record, c.Log, notes); err != nil {
		return err // The next round tries again.
	}
	c.mu.Lock()
	c.reportedHosts = reported
	c.mu.Unlock()
	return nil
}
