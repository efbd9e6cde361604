//go:build lab

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// movable declares a guest on shared storage whose agent reports its self-assigned address.
const movable = `
flavor "small" {
  vcpus = 1
  ram   = "192MiB"
  disk  = "128MiB"
}

instance "web" {
  flavor    = flavor.small
  image     = image.linux
  pool      = pool.shared
  user_data = "#!/bin/sh\nip addr add %s.77/24 dev eth0\n/lib/agent &\n"
  nic {
    network       = network.lan
    port_security = false # a migration by hand doesn't bring the filters
  }
}
`

// stored declares an instance in a pool that only kvm3 has.
const stored = `
instance "db" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  host   = host.kvm["3"]
}
`

// TestWhatIsOnTheHosts checks that manual changes are reported and recorded: a migration, a different bridge, and a
// stopped pool.
func TestWhatIsOnTheHosts(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newFleet(t, "")
	f.write("instances.np.hcl", fmt.Sprintf(movable, f.subnet()))
	f.apply()
	web := f.instance("instance.web")
	from, to := web.HostName, "kvm1"
	if from == to {
		to = "kvm2"
	}

	// A plain virsh migration leaves the definition on the source, and the domain is transient on the destination.
	// With --live, Debian 12's QEMU could corrupt the guest; see hypervisor.LosesWrites.
	f.lab.Virsh(from, "migrate", "--p2p", "--unsafe", web.Domain, f.lab.Host(to).URI)
	if in := f.instance("instance.web"); in.HostName != to || in.State != "running" ||
		!strings.Contains(in.Note, "novaplan resolve instance.web") {
		t.Errorf("status after a migration by hand: %s on %s: %s; it runs on %s", in.State, in.HostName, in.Note, to)
	}
	f.run("doctor").exits(1).says("recorded on "+from, "novaplan resolve instance.web")
	f.run("status", "-detailed-exitcode").exits(2).says("it is running on " + to + ", but recorded on " + from)
	f.run("plan").exits(1).says("novaplan takeover")
	f.run("takeover", "-auto-approve").ok()
	if in := f.instance("instance.web"); in.HostName != to || in.Note != "" {
		t.Errorf("after the takeover it is on %s: %s", in.HostName, in.Note)
	}
	f.apply() // defines it on the destination and undefines it on the source
	f.settled()
	if left := f.lab.Virsh(from, "list", "--all", "--name"); strings.Contains(left, web.Domain) {
		t.Errorf("%s still has a definition of it", from)
	}

	// Switch to another bridge, which at first doesn't exist.
	f.edit("hosts.np.hcl", `lan = "br0"`, `lan = "br1"`)
	f.run("apply", "-auto-approve").exits(1).says("br1", "missing")
	for _, h := range f.lab.Hosts {
		if _, err := f.lab.Do(t.Context(), "exec", h.Name,
			"ip", "link", "add", "br1", "up", "type", "bridge"); err != nil {
			t.Fatal(err)
		}
	}
	f.run("plan").says("br0 -> br1", "0 to interrupt")
	f.apply()
	f.settled()
	if nics := f.lab.Virsh(to, "domiflist", web.Domain); !strings.Contains(nics, "br1") {
		t.Errorf("its NIC is plugged in here: %s", nics)
	}

	// The agent reports an address that novaplan didn't assign.
	f.until(func() bool {
		in := f.instance("instance.web")
		return len(in.GuestAddresses) > 0 && in.GuestAddresses[0].IP == f.subnet()+".77"
	})

	// This pool was never started, and nothing shows that its storage is present.
	f.lab.Virsh("kvm3", "pool-define-as", "theirs", "dir", "--target", "/var/lib/libvirt/theirs")
	f.lab.Virsh("kvm3", "pool-build", "theirs")
	f.edit("hosts.np.hcl", `path = "/var/lib/libvirt/images"`, `path = "/var/lib/libvirt/theirs"`)
	f.write("more.np.hcl", stored)
	f.run("plan").exits(1).says("pool /var/lib/libvirt/theirs of kvm3 is inactive", "pool-start theirs")
	f.lab.Virsh("kvm3", "pool-start", "theirs")
	f.apply()
	f.lab.Virsh("kvm3", "pool-destroy", "theirs")
	f.edit("more.np.hcl", `"db" {`, `"db" {
  count = 2`)
	f.write("moved.np.hcl", "moved {\n  from = instance.db\n  to = instance.db[0]\n}\n")
	f.apply()
	f.settled()
}

// until polls until done returns true.
func (f *fleet) until(done func() bool) {
	f.t.Helper()
	if !tooltest.Until(500*time.Millisecond, patience, done) {
		f.t.Fatal("never")
	}
}
