//go:build lab

package libvirt_test

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// An earlier try has copied data that the guest has zeroed since.
func TestMigrationOverwritesAnEarlierTry(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	from, to := lab.Hosts[0], lab.Hosts[1]
	host := openHost(t, from.Name, from.URI)
	for _, version := range []string{"0.10", "1.1"} {
		def := defineWithData(t, host, hypervisor.Pool{Path: from.Local.Inside}, 1<<20)
		disk := def.Disks[0].Path
		for _, name := range []string{from.Name, to.Name} {
			lab.Exec(name, "qemu-img", "create", "-f", "qcow2", "-o", "compat="+version, disk, "8M")
			lab.Exec(name, "qemu-io", "-c", "write -P 7 1M 1M", disk)
		}
		lab.Exec(from.Name, "qemu-io", "-c", "write -z -u 1M 1M", disk)
		must(t, host.StartDomain(ctx, def.UUID))
		must(t, host.Migrate(ctx, def.UUID, hypervisor.MigrateRequest{
			Dest: hypervisor.Target{Name: to.Name, URI: to.URI}, Stamp: def.Stamp, CopyDisks: []string{disk}, Flatten: true,
		}, nil))
		lab.Virsh(to.Name, "destroy "+def.UUID+"; undefine "+def.UUID)
		lab.Exec(to.Name, "qemu-io", "-c", "read -P 0 1M 1M", disk)
		lab.Exec(to.Name, "rm", disk)
	}
}
