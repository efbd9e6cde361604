package state

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// PoolIdentity tells the file system of a shared directory from any other, by a marker file in it. No program can give
// a copy of that file the original's ctime.
type PoolIdentity struct {
	Path       string `json:"path"`
	Generation int    `json:"generation,omitempty"` // of the pool's block
	Changed    int64  `json:"changed"`              // the marker's ctime, in nanoseconds since 1970
	Host       string `json:"host"`                 // the name of the host that it was read on
	// Dissenters are the names of the hosts that saw another file system then. Nothing shows which side is right, so
	// the identity binds only if there are none.
	Dissenters []string `json:"dissenters,omitempty"`
}

// NotePoolIdentity records the identity of a pool, or forgets it.
type NotePoolIdentity struct {
	Identity PoolIdentity `json:"identity"`
	Forget   bool         `json:"forget,omitempty"`
}

// Binds reports whether hosts are held to the identity, which may be nil.
func (id *PoolIdentity) Binds() bool { return id != nil && len(id.Dissenters) == 0 }

// DescribeDissent returns a clause that names the hosts which disagree.
func (id *PoolIdentity) DescribeDissent() string {
	return fmt.Sprintf("%s had another file system under %s than %s at the last look",
		phrase.List(id.Dissenters, phrase.MaxNames), id.Path, id.Host)
}

// AdviseDissent is the remedy for PoolIdentity.DescribeDissent.
const AdviseDissent = "mount the same storage on all of them, and run `novaplan apply`"

// PoolMarker returns the name of the file that identifies a shared directory. Each fleet has its own.
func (st State) PoolMarker() string { return "novaplan-pool-" + st.ClusterID + ".id" }

// IdentityOf returns the identity of the directory with a path, or nil if it has none that a spec leaves standing.
func (st State) IdentityOf(s *spec.Spec, dir string) *PoolIdentity {
	id, ok := st.PoolIdentities.Get(path.Clean(dir))
	if !ok {
		return nil
	}
	isIt := func(p spec.Pool) bool { return path.Clean(p.Path) == id.Path }
	if i := slices.IndexFunc(s.Pools, isIt); i >= 0 && (!s.Pools[i].Shared || s.Pools[i].Generation != id.Generation) {
		return nil
	}
	return id
}

func (t *transition) notePoolIdentity(c *NotePoolIdentity) *Refusal {
	if refused := t.requireLevel(levelFailover); refused != nil {
		return refused
	}
	id := c.Identity
	switch {
	case !path.IsAbs(id.Path) || id.Path != path.Clean(id.Path):
		return refuse(Invalid, "%.100q is not the path of a directory", id.Path)
	case c.Forget:
		t.PoolIdentities = t.PoolIdentities.Without(id.Path)
	default:
		t.PoolIdentities = t.PoolIdentities.With(id.Path, &id)
	}
	return nil
}
