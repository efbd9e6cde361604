package input

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// IsEvacuation reports whether the plan only brings back guests of fenced hosts.
func (g *Given) IsEvacuation() bool { return g.Options.Evacuate != nil }

// NamesForEvacuation reports whether the options of an evacuation name a host or an instance.
func (g *Given) NamesForEvacuation(a spec.Address) bool {
	of := g.Options.Evacuate.Of
	h := g.Index.Hosts[a]
	return slices.Contains(of, a) || h != nil && slices.Contains(of, spec.Address(h.Name))
}

// Evacuates reports whether the plan is an evacuation that covers an instance, which is on a fenced host.
func (g *Given) Evacuates(a spec.Address) bool {
	if !g.IsEvacuation() {
		return false
	}
	in, ok := g.State.Instances.Get(string(a))
	return ok && g.State.HostMode(in.Host) == spec.ModeFenced &&
		(g.NamesForEvacuation(a) || g.NamesForEvacuation(in.Host))
}

// SnapshotsOf returns the snapshots that were taken at an instance's address.
func (g *Given) SnapshotsOf(instance spec.Address) []*state.DiskSnapshot {
	if g.cache.snapshots == nil {
		g.cache.snapshots = map[spec.Address][]*state.DiskSnapshot{}
		for _, s := range g.State.Snapshots.All() {
			g.cache.snapshots[s.Instance] = append(g.cache.snapshots[s.Instance], s)
		}
	}
	return g.cache.snapshots[instance]
}

// BackupsOf returns the backups of this life of an instance, the newest first.
func (g *Given) BackupsOf(in *state.Instance) []*state.Backup {
	return slices.DeleteFunc(g.State.BackupsOf(in.UUID), func(b *state.Backup) bool {
		return b.Instance.Tenant() != in.Address.Tenant()
	})
}
