//go:build lab

package e2e

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestShareIsToldFromItsCopy puts a copy of a share, with all its times, under the same path on the host that is left.
func TestShareIsToldFromItsCopy(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, fmt.Sprintf(guestWithVolume, "shared"))
	f.apply()
	dead := f.instance(guestDB).HostName
	alive := map[string]string{"kvm1": "kvm2", "kvm2": "kvm1"}[dead]
	f.lab.Exec(alive, "sh", "-c", `cd "$0" && mount -t tmpfs none "$0" && cp -a . "$0"`, f.lab.Shared.Inside)
	f.run("status").says("not the file system that the pool had", "mount the storage that "+dead+" has")

	f.hurry()
	f.lab.KillHost(dead)
	f.edit("hosts.np.hcl", `contains(var.drain, each.key) ? "drain"`, `"kvm${each.key}" == "`+dead+`" ? "fenced"`)
	f.run("apply", "-auto-approve").exits(1).says("its disks may be old copies")
	f.lab.Exec(alive, "umount", f.lab.Shared.Inside)
	f.run("apply", "-auto-approve").ok().says("evacuate")
	same(f, "the guest's host", []string{f.instance(guestDB).HostName}, []string{alive})
}
