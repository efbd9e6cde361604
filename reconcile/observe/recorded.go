package observe

import (
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// RecordedDisks returns a function that gives the names of the recorded volumes and instance disks in a host's pool,
// including disks that are being migrated there. It walks the whole record once for all shared pools, and only the
// host's instances for a local pool.
func RecordedDisks(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	shared := sync.OnceValue(func() fileNames {
		names := volumeFiles(st)
		for _, in := range st.Instances.All() {
			if in.Pool.Shared {
				addNames(names.inPool(in.Host, in.Pool), in)
			}
		}
		return names
	})
	volumes := sync.OnceValue(func() fileNames { return volumeFiles(st) })
	return func(host spec.Address, pool spec.Pool) map[string]bool {
		asked := state.NewPool(pool)
		key := state.PoolKey(host, asked)
		if pool.Shared {
			return shared()[key]
		}
		names := map[string]bool{}
		maps.Copy(names, volumes()[key])
		for _, in := range st.KeptOn(host) {
			for _, d := range in.Kept.Source.Disks {
				names[path.Base(d.Path)] = true
			}
		}
		for _, a := range st.Residents(host) {
			if in, ok := st.Instances.Get(string(a)); ok && !in.Pool.Shared && in.Pool.Dir() == asked.Dir() {
				addNames(names, in)
			}
		}
		return names
	}
}

// allocatedReplicaFiles returns the names of the files that take the room which replicas hold in a host's pool: their
// copies, or else the files of the first round. A second copy needs further room, and counts among the other files.
func allocatedReplicaFiles(st state.State, host spec.Address, pool spec.Pool) map[string]bool {
	var names map[string]bool
	for _, r := range st.Replicas.All() {
		var files []state.ReplicaFile
		switch {
		case r.Host != host:
		case r.Copy != nil && r.Copy.Host == host:
			files = r.Copy.Files()
		case r.Next != nil:
			files = r.Next.Files
		}
		for _, f := range files {
			if f.Host != host || f.Pool.Dir() != state.NewPool(pool).Dir() {
				continue
			}
			if names == nil {
				names = map[string]bool{}
			}
			names[path.Base(f.Path)] = true
		}
	}
	return names
}

// fileNames are the names of the files in each pool, by state.PoolKey.
type fileNames map[string]map[string]bool

func volumeFiles(st state.State) fileNames {
	names := fileNames{}
	for _, v := range st.Volumes.All() {
		names.add(v.Host, v.Pool, v.Path)
	}
	return names
}

func (f fileNames) add(host spec.Address, pool state.Pool, file string) {
	f.inPool(host, pool)[path.Base(file)] = true
}

func (f fileNames) inPool(host spec.Address, pool state.Pool) map[string]bool {
	key := state.PoolKey(host, pool)
	if f[key] == nil {
		f[key] = map[string]bool{}
	}
	return f[key]
}

// addNames adds the names of an instance's own files.
func addNames(names map[string]bool, in *state.Instance) {
	for _, d := range in.Files() {
		if d.Role != "config" || d.Pool.Path == "" { // Otherwise it lies in the host's own directory.
			names[path.Base(d.Path)] = true
		}
	}
}

// RecordedCPUs returns the CPU models of the recorded instances, shelved ones included, and the processors that the
// flavors in force and those of proposed specs ask for.
func RecordedCPUs(st state.State, proposed ...*spec.Spec) []string {
	known := map[string]bool{}
	if st.Desired != nil {
		proposed = append(slices.Clip(proposed), st.Desired.Spec)
	}
	for _, s := range proposed {
		for _, choice := range s.CPUChoices() {
			known[string(choice)] = true
		}
	}
	for _, in := range st.Instances.All() {
		known[in.CPU] = true
	}
	for _, s := range st.Shelved.All() {
		known[s.Instance.CPU] = true
	}
	delete(known, "")
	return slices.Sorted(maps.Keys(known))
}
