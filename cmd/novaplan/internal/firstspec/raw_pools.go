package firstspec

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

// draftRawPools writes the Ceph pools and volume groups of libvirt and of the guests as comments. No host gives a key
// away, and a wrong guess about a shared group could ruin it.
func (w *writer) draftRawPools(guests []*discover.Guest) {
	logins := map[string]*hypervisor.CephLogin{}
	for _, h := range w.fleet.Hosts {
		for _, p := range h.Pools {
			logins[p.Path] = cmp.Or(logins[p.Path], p.Ceph)
		}
	}
	for _, g := range guests {
		for _, d := range g.Found.Disks {
			logins[path.Dir(d.Path)] = cmp.Or(logins[path.Dir(d.Path)], d.Ceph)
		}
	}
	for _, at := range slices.Sorted(maps.Keys(logins)) {
		switch {
		case slices.ContainsFunc(w.spec.Pools, func(p spec.Pool) bool { return p.Path == at }):
		case logins[at] != nil:
			w.draftCephPool(strings.TrimPrefix(at, spec.RBDPrefix), logins[at])
		case spec.PoolTypeAt(at) == spec.PoolLogical:
			w.draftPool(path.Base(at), "write shared = true if several hosts see this very group",
				`type         = "logical"`, "volume_group = "+quote(path.Base(at)), "shared       = false")
		}
	}
}

func (w *writer) draftCephPool(name string, login *hypervisor.CephLogin) {
	var monitors []string
	for _, m := range login.Monitors {
		monitors = append(monitors, quote(m))
	}
	keyFile := slug(login.User, "ceph") + ".key"
	w.draftPool(name, "save the output of `ceph auth get-key client."+login.User+"` as "+keyFile,
		`type = "rbd"`, "ceph {", "  pool     = "+quote(name), "  monitors = ["+strings.Join(monitors, ", ")+"]",
		"  user     = "+quote(login.User), "  key      = file("+quote(keyFile)+")", "}")
}

func (w *writer) draftPool(name, task string, body ...string) {
	address := w.labels.take("pool", name)
	w.Warnings = append(w.Warnings, string(address)+" is only drafted, as a comment. To use it, "+task+".")
	w.pools.comment("To use this pool, " + task + ", and uncomment it. Adopted guests then own their disks in it, " +
		"which are backed up and terminated with them.")
	w.pools.linef("# %s\n#   %s\n# }\n", header(address), strings.Join(body, "\n#   "))
}
