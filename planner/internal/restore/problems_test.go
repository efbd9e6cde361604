package restore

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func TestRestoreProblems(t *testing.T) {
	var (
		s    *spec.Spec
		have *state.Instance
		a, b *observed.Host
	)
	for name, c := range map[string]struct {
		change func()
		want   string
	}{
		"healthy":      {func() {}, ""},
		"has grown":    {func() { a.Written["/vms/root"], b.Reachable = 201, false }, "/vms on host.a has 200 MiB left"},
		"large backup": {func() { a.Inventory.Pools[0].AvailableMiB = 99 }, "too little room for the restored disks"},
		"thick":        {func() { have.Pool.Path, a.Inventory.Pools[0].Path = "/dev/vg", "/dev/vg" }, "/dev/vg on host.a"},
		"same pool":    {func() { s.Instances[0].Backup.Pool = "pool.vms" }, "lost together"},
		"local pool":   {func() { s.Pools[1].Shared = false }, "lost with their host"},
		"copied":       {func() { s.Pools[1].Shared, s.Instances[0].Backup.CopyTo = false, "bucket.b" }, ""},
		"alone":        {func() { s.Hosts[1].Mode = spec.ModeFenced }, "there is none"},
		"unmounted":    {func() { b.Idle = []observed.IdlePool{{Path: "/nas", Why: "is empty"}} }, "/nas on host.b"},
		"other full":   {func() { b.Inventory.Pools[0].AvailableMiB = 99 }, "/vms on host.b has too little"},
	} {
		s = &spec.Spec{
			Hosts: []spec.Host{{Address: "host.a"}, {Address: "host.b"}},
			Pools: []spec.Pool{{Address: "pool.vms", Path: "/vms"}, {Address: "pool.nas", Path: "/nas", Shared: true}},
			Instances: []spec.Instance{
				{Address: "instance.db", OnHostLoss: spec.LossRestore, Backup: &spec.Backup{Pool: "pool.nas"}},
			},
		}
		have = &state.Instance{UUID: "u", Host: "host.a", Pool: state.Pool{Path: "/vms"},
			Disks: []state.Disk{{Role: "root", Path: "/vms/root", Bytes: 4 << 40}}}
		host := func() *observed.Host {
			return &observed.Host{Reachable: true, Written: map[string]int64{"/vms/root": 10},
				Inventory: state.Inventory{Pools: []state.PoolInventory{{Path: "/vms", CapacityMiB: 999, AvailableMiB: 200}}}}
		}
		a, b = host(), host()
		c.change()
		var st state.State
		st.Instances = st.Instances.With("instance.db", have)
		st.Backups = st.Backups.With("x",
			&state.Backup{UUID: "u", Disks: []state.BackupDisk{{Name: "root", FileBytes: 100 << 20}}})
		got := Problems(st, s, &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.a": a, "host.b": b}})
		if len(got) != min(len(c.want), 1) || c.want != "" && !strings.Contains(got[0].Why, c.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}
