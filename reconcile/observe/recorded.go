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
	return recordedDisks(st, func(host spec.Address) (found []*state.Instance) {
		for _, a := range st.Residents(host) {
			if in, ok := st.Instances.Get(string(a)); ok {
				found = append(found, in)
			}
		}
		return found
	})
}

// recordedDisksOfFleet is RecordedDisks for a caller that asks about most hosts. One walk over the record is then
// several times faster than looking up each instance.
func recordedDisksOfFleet(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	residents := sync.OnceValue(func() map[spec.Address][]*state.Instance {
		byHost := make(map[spec.Address][]*state.Instance, st.Hosts.Len())
		for _, in := range st.Instances.All() {
			byHost[in.Host] = append(byHost[in.Host], in)
		}
		for _, op := range st.Running() {
			if in, ok := st.Instances.Get(string(op.Instance)); ok && op.Action == state.Migrate {
				byHost[op.To] = append(byHost[op.To], in)
			}
		}
		return byHost
	})
	return recordedDisks(st, func(host spec.Address) []*state.Instance { return residents()[host] })
}

func recordedDisks(
	st state.State, residentsOf func(spec.Address) []*state.Instance,
) func(spec.Address, spec.Pool) map[string]bool {
	shared := sync.OnceValue(func() fileNames {
		names := volumeFiles(st)
		for _, in := range st.Instances.All() {
			if in.Pool.Shared {
				addNames(names.inPool(in.Host, in.Pool), appendFiles(make([]string, 0, 4), in))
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
		paths := make([]string, 0, 64)
		for _, in := range residentsOf(host) {
			if !in.Pool.Shared && in.Pool.Dir() == asked.Dir() {
				paths = appendFiles(paths, in)
			}
		}
		names := make(map[string]bool, len(paths))
		maps.Copy(names, volumes()[key])
		addNames(names, paths)
		return names
	}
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

// appendFiles appends the paths of an instance's own files. Instance.Files would copy the disks of the whole fleet for
// each plan.
func appendFiles(paths []string, in *state.Instance) []string {
	if in.Kept != nil {
		for _, d := range in.Kept.Disks {
			paths = append(paths, d.Path)
		}
	}
	for i := range in.Disks {
		if d := &in.Disks[i]; !d.IsVolume() {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// addNames overwrites paths. With two short loops, the waits for memory overlap.
func addNames(names map[string]bool, paths []string) {
	for i := range paths {
		paths[i] = path.Base(paths[i])
	}
	for _, name := range paths {
		names[name] = true
	}
}

// RecordedCPUs returns the CPU models of the recorded instances, shelved ones included.
func RecordedCPUs(st state.State) []string {
	known := map[string]bool{}
	for _, in := range st.Instances.All() {
		known[in.CPU] = true
	}
	for _, s := range st.Shelved.All() {
		known[s.Instance.CPU] = true
	}
	delete(known, "")
	return slices.Sorted(maps.Keys(known))
}
