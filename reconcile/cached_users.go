package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// imageUsers is what the hosts said, in one round, of what uses the files of their pools: each is asked once, however
// many images it is about.
type imageUsers struct {
	hosts  map[string][]spec.Address          // those that may use an image, by its key
	users  map[spec.Address]map[string]string // by path of what is used
	silent map[spec.Address]error             // hosts that could not be asked, and nobody says that they are off
}

// of says what keeps an image, also that it can't be known; "" when nothing does.
func (u *imageUsers) of(image *state.CachedImage) string {
	for _, a := range u.hosts[image.Key()] {
		if err := u.silent[a]; err != nil {
			return fmt.Sprintf("%s can't be asked whether it uses it: %v", a, err)
		}
		if user := u.users[a][pathOf(image)]; user != "" {
			return fmt.Sprintf("%s on %s uses it", user, a)
		}
	}
	return ""
}

// askForUsers asks every host that may reach one of the images what it uses; of shared ones that is each of the fleet,
// and those that left the spec too. Hosts that are written off and say nothing are passed over.
func (c *Controller) askForUsers(ctx context.Context, st state.State, images []*state.CachedImage) *imageUsers {
	u := &imageUsers{
		hosts: map[string][]spec.Address{}, users: map[spec.Address]map[string]string{},
		silent: map[spec.Address]error{},
	}
	seen := c.lastSeen()
	ask := map[spec.Address]bool{}
	for _, image := range images {
		hosts := c.reaching(st, image.Host, image.Pool)
		if image.Pool.Shared {
			for address := range st.Hosts.All() {
				hosts = append(hosts, spec.Address(address))
			}
		}
		u.hosts[image.Key()] = hosts
		for _, a := range hosts {
			switch o := seen.Hosts[a]; {
			case o != nil && o.Reachable:
				ask[a] = true
			case !planner.WrittenOff(st, a):
				u.silent[a] = hypervisor.ErrUnreachable
			}
		}
	}
	var mu sync.Mutex
	c.atOnce(slices.Sorted(maps.Keys(ask)), func(a spec.Address) {
		users, err := c.usersOn(ctx, st, a)
		mu.Lock()
		defer mu.Unlock()
		if u.users[a] = users; err != nil {
			u.silent[a] = err
		}
	})
	return u
}

// atOnce does something for several hosts, as many at once as are looked at.
func (c *Controller) atOnce(hosts []spec.Address, do func(spec.Address)) {
	var wait sync.WaitGroup
	room := make(chan struct{}, c.opts.Observe)
	for _, address := range hosts {
		room <- struct{}{}
		wait.Go(func() {
			do(address)
			<-room
		})
	}
	wait.Wait()
}

// usersOn lists what the files in the pools of a host stand on, and what its domains have as disks, with who does.
func (c *Controller) usersOn(ctx context.Context, st state.State, address spec.Address) (map[string]string, error) {
	h, err := c.hosts.Host(ctx, address)
	if err != nil {
		return nil, err
	}
	h = operation.Timed(h, c.opts.Times)
	users := map[string]string{}
	for _, p := range c.pools(st, nil) {
		volumes, err := h.ListVolumes(ctx, hypervisor.Pool{Path: p.Path, Shared: p.Shared})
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
		for _, file := range d.Disks {
			users[file] = "domain " + d.Name
		}
	}
	return users, nil
}

// tellUnasked says, once for each host until it answers again, that unused images are kept because it can't be asked.
func (c *Controller) tellUnasked(ctx context.Context, st state.State, u *imageUsers) error {
	c.mu.Lock()
	before := c.unasked
	c.mu.Unlock()
	unasked := map[spec.Address]error{}
	for a, err := range before {
		if _, asked := u.users[a]; !asked || u.silent[a] != nil { // in this round it may not have been worth asking
			unasked[a] = err
		}
	}
	var told []news
	for _, a := range slices.Sorted(maps.Keys(u.silent)) {
		if before[a] != nil {
			continue
		}
		unasked[a] = u.silent[a]
		c.log.Warn("unused images are kept: a host can't be asked whether it uses them", "host", c.hostName(st, a),
			"why", u.silent[a])
		told = append(told, news{
			a, "images: unused ones are kept, for it can't be asked whether it uses them: make it answer, " +
				"or if it is off, say so (mode = \"fenced\")",
		})
	}
	if _, err := c.note(ctx, told); err != nil {
		return err // it is told in the next round
	}
	c.mu.Lock()
	c.unasked = unasked
	c.mu.Unlock()
	return nil
}
