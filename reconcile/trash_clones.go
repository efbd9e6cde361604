package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// cloneFinder finds the domains whose disks stand on files that novaplan didn't make. People clone a machine by laying
// an overlay on its disk. Each host is asked once.
type cloneFinder struct {
	c      *Controller
	st     state.State
	clones map[spec.Address]map[string]string // the names of domains, by host and backing file
	failed map[spec.Address]error
}

func (c *Controller) newCloneFinder(st state.State) *cloneFinder {
	return &cloneFinder{c, st, map[spec.Address]map[string]string{}, map[spec.Address]error{}}
}

// check fails if a domain's disk stands on a found file of the entry, or if a host that reaches the file doesn't say.
func (f *cloneFinder) check(ctx context.Context, trash *state.Trash) error {
	for _, d := range trash.Files() {
		if !d.Found {
			continue
		}
		for _, a := range f.c.hostsReaching(f.st, trash.Host, trash.PoolOf(d)) {
			if f.clones[a] == nil && f.failed[a] == nil {
				f.clones[a], f.failed[a] = f.read(ctx, a)
			}
			if err := f.failed[a]; err != nil && !planner.WrittenOff(f.st, a) {
				return fmt.Errorf("%s doesn't say whether a disk stands on %s: %w", f.c.hostName(f.st, a), d.Path, err)
			}
			if name := f.clones[a][d.Path]; name != "" {
				return fmt.Errorf("%w: a disk of %s stands on it, on %s", errStillUsed, name, f.c.hostName(f.st, a))
			}
		}
	}
	return nil
}

func (f *cloneFinder) read(ctx context.Context, a spec.Address) (map[string]string, error) {
	h, err := f.c.hosts.Host(ctx, a)
	if err != nil {
		return nil, err
	}
	h = operation.Timed(h, f.c.opts.Times)
	domains, err := h.ListDomains(ctx)
	clones := map[string]string{}
	for i := range domains {
		files, err := h.BackingFiles(ctx, domains[i].UUID)
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return nil, err
		}
		for _, file := range files {
			clones[file] = domains[i].Name
		}
	}
	return clones, err
}
