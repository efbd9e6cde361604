package sharedpool

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// sight is what a host has under the path of a shared directory.
type sight int

const (
	sightUnknown sight = iota
	sightSame          // the marker itself
	sightOther         // a copy of the marker, or the pool's disks without it
	sightBare          // neither a marker nor a disk
)

const (
	// maxSampledFiles is how many disks are looked for where the marker is missing.
	maxSampledFiles = 256
	// sightLife outlasts two surveys. A host that has fallen silent, or has lost its mount, is no witness after that.
	sightLife = 25 * time.Minute
	// parallelHosts is how many hosts are asked for a marker at once.
	parallelHosts = 32
)

// ReadMarker returns the ctime of a directory's marker on a host, or 0 if it has none.
func ReadMarker(ctx context.Context, st state.State, h hypervisor.Files, dir string) (int64, error) {
	marker := path.Join(dir, st.PoolMarker())
	infos, err := h.StatFiles(ctx, []string{marker})
	return infos[marker].Changed, err
}

// lookAt compares a host's directory with its identity, and keeps the result for seenBy.
func (g *Guard) lookAt(
	ctx context.Context, block *spec.Host, conn hypervisor.Files, id *state.PoolIdentity,
) (seen sight, err error) {
	defer func() { g.sights.Store(place{block.URI, id.Path}, sighting{seen, id.Changed, time.Now()}) }()
	st := g.Record.State()
	switch changed, err := ReadMarker(ctx, st, conn, id.Path); {
	case err != nil:
		return sightUnknown, err
	case changed == id.Changed:
		return sightSame, nil
	case changed != 0:
		return sightOther, nil
	}
	disks, err := conn.StatFiles(ctx, sampleFiles(st, id.Path))
	if err != nil {
		return sightUnknown, err
	} else if len(disks) > 0 {
		return sightOther, nil
	}
	return sightBare, nil
}

// sighting is a sight of the identity with a ctime.
type sighting struct {
	sight
	changed int64
	at      time.Time
}

// seenBy returns a host's last sight of a pool.
func (g *Guard) seenBy(h *spec.Host, id *state.PoolIdentity) sight {
	known, _ := g.sights.Load(place{h.URI, id.Path})
	if last, ok := known.(sighting); ok && last.changed == id.Changed && time.Since(last.at) < sightLife {
		return last.sight
	}
	return sightUnknown
}

// Witness returns a host that has lately seen the pool itself, or nil.
func (g *Guard) Witness(s *spec.Spec, id *state.PoolIdentity) *spec.Host {
	for i := range s.Hosts {
		if g.seenBy(&s.Hosts[i], id) == sightSame {
			return &s.Hosts[i]
		}
	}
	return nil
}

// sampleFiles returns the paths of some of the recorded disks in a directory.
func sampleFiles(st state.State, dir string) (files []string) {
	add := func(file string) {
		if len(files) < maxSampledFiles && path.Dir(file) == dir {
			files = append(files, file)
		}
	}
	for _, in := range st.Instances.All() {
		for _, d := range in.Disks {
			add(d.Path)
		}
	}
	for _, v := range st.Volumes.All() {
		add(v.Path)
	}
	return files
}

// adviseOnOther returns the way out for a host with other storage. It offers a new identity only if no host is known
// to have the old.
func (g *Guard) adviseOnOther(s *spec.Spec, id *state.PoolIdentity) string {
	if witness := g.Witness(s, id); witness != nil {
		return fmt.Sprintf("mount the storage that %s has at %s", witness.Name, id.Path)
	}
	return fmt.Sprintf("mount the pool's storage at %s. If that is mounted, then chmod or chown has changed its file "+
		"%s, or it has moved or was restored: once all hosts have the right one, write generation = %d in its pool block",
		id.Path, g.Record.State().PoolMarker(), id.Generation+1)
}

// askWitnessAgain renews the sights of the hosts that last saw a marker, until one still does. A chmod changes it for
// all hosts at once.
func (g *Guard) askWitnessAgain(ctx context.Context, id *state.PoolIdentity) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	s := g.Record.State().Whole()
	for witness := g.Witness(s, id); witness != nil && ctx.Err() == nil; witness = g.Witness(s, id) {
		conn, err := g.Connect(ctx, witness)
		if err != nil {
			return
		}
		if seen, _ := g.lookAt(ctx, witness, conn, id); seen == sightSame {
			return
		}
	}
}

// identitiesOf returns the binding identities of the directories that hold some files.
func identitiesOf(st state.State, files ...string) (all []*state.PoolIdentity) {
	for dir := range st.PoolIdentities.All() {
		isInside := func(file string) bool { return strings.HasPrefix(path.Clean(file), dir+"/") }
		if id := st.IdentityOf(st.Whole(), dir); id.Binds() && slices.ContainsFunc(files, isInside) {
			all = append(all, id)
		}
	}
	return all
}

// checkIdentities fails unless the host sees, right now, the very file systems that some files belong on. A share that
// is excused by isLost may be bare.
func (h host) checkIdentities(
	ctx context.Context, isLost func(context.Context, *state.PoolIdentity) bool, files ...string,
) error {
	st := h.guard.Record.State()
	for _, id := range identitiesOf(st, files...) {
		switch seen, err := h.guard.lookAt(ctx, h.block, h.Host, id); {
		case hypervisor.IsUnanswered(err):
			return err
		case err != nil: // Its sentinel would be taken to be about the domain.
			return fmt.Errorf("%w: %s doesn't tell which storage it has at %s: %v", hypervisor.ErrRefused, h.block.Name,
				id.Path, err)
		case seen == sightSame, seen == sightBare && isLost != nil && isLost(ctx, id):
		default:
			h.guard.askWitnessAgain(ctx, id)
			return fmt.Errorf("%w: pool %s of %s isn't usable: %s: %s", hypervisor.ErrRefused, id.Path, h.block.Name,
				observed.OtherStorage, h.guard.adviseOnOther(st.Whole(), id))
		}
	}
	return nil
}

// forgetIfLost forgets an identity if every host that isn't fenced has a bare directory, and reports whether it has.
// The share was emptied or replaced then, and there is no old disk to start. Restores need no further word for that.
func (g *Guard) forgetIfLost(ctx context.Context, id *state.PoolIdentity) bool {
	st := g.Record.State()
	hosts := st.Whole().Hosts
	var mayExist atomic.Bool
	loop.Parallel(len(hosts), parallelHosts, func(i int) {
		if mayExist.Load() || st.ModeOf(&hosts[i]) == spec.ModeFenced {
			return
		}
		seen := sightUnknown
		if conn, err := g.Connect(ctx, &hosts[i]); err == nil {
			ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(conn, lookTimeout))
			defer cancel()
			seen, _ = g.lookAt(ctx, &hosts[i], conn, id)
		}
		if seen != sightBare {
			mayExist.Store(true)
		}
	})
	if mayExist.Load() {
		return false
	}
	result, err := g.Record.Propose(ctx, state.Command{
		NotePoolIdentity: &state.NotePoolIdentity{Identity: *id, Forget: true},
	})
	return err == nil && result.Refused == nil
}

// examineDirectory is Examine for a shared directory.
func (s *Survey) examineDirectory(ctx context.Context, h *spec.Host, conn hypervisor.Host, pool *spec.Pool) error {
	if id := s.st.IdentityOf(s.desired, pool.Path); id.Binds() {
		if _, err := s.guard.lookAt(ctx, h, conn, id); hypervisor.IsUnanswered(err) {
			return err
		}
	}
	return nil
}

// judgeDirectory is Judge for a shared directory. If no host has more than a bare one, its disks are reported as lost.
func (s *Survey) judgeDirectory(h *spec.Host, pool *spec.Pool) (why, cure string) {
	id := s.st.IdentityOf(s.desired, pool.Path)
	if !id.Binds() {
		return "", ""
	}
	if seen := s.guard.seenBy(h, id); seen == sightOther || seen == sightBare && s.guard.Witness(s.desired, id) != nil {
		return observed.OtherStorage, s.guard.adviseOnOther(s.desired, id)
	}
	return "", ""
}
