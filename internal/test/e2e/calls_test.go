//go:build lab

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const meteredSpec = `
novaplan { fleet = "e2e" }
scheduler { max_instances_per_host = 5000 }
variable "n" {}
variable "running" { default = 0 }
host "kvm" {
  for_each = { kvm1 = %q, kvm2 = %q }
  name     = each.key
  uri      = "qemu+tcp://${each.value}/system"
  capacity {
    vcpus = 4096
    ram   = "1TiB"
  }
}
pool "shared" {
  path   = "/srv/shared"
  shared = true
}
network "lan" {
  bridge = "br0"
  cidr   = "10.9.0.0/16"
}
flavor "tiny" {
  vcpus = 1
  ram   = "64MiB"
}
image "blank" { source = "blank.raw" }
instance "web" {
  count  = var.n
  flavor = flavor.tiny
  image  = image.blank
  pool   = pool.shared
  state  = count.index < var.running ? "running" : "stopped"

  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`

// metered is a fleet of instances, stopped by default, on two hosts with a shared pool, whose calls are counted.
type metered struct {
	*fleet
	meter callMeter
}

func newMetered(t *testing.T) *metered {
	m := &metered{fleet: &fleet{t: t, lab: labtest.Up(t, 2), dir: t.TempDir(), config: t.TempDir()}}
	m.meter.reset(0)
	m.write("fleet.np.hcl", fmt.Sprintf(meteredSpec,
		m.meter.listen(t, m.subnet()+".11:16509"), m.meter.listen(t, m.subnet()+".12:16509")))
	const halt = "\xfa\xf4" // cli, hlt
	m.write("blank.raw", halt+strings.Repeat("\x00", 508)+"\x55\xaa"+strings.Repeat("\x00", 1<<20-512))
	return m
}

func (m *metered) want(instances int) { m.write("n.auto.npvars", fmt.Sprintf("n = %d\n", instances)) }

// calls runs a command and returns its calls.
func (m *metered) calls(roundTrip time.Duration, args ...string) callCount {
	m.t.Helper()
	m.meter.reset(roundTrip)
	m.run(args...).ok()
	return m.meter.reset(0)
}

// pad fills the pool with foreign files.
func (m *metered) pad(files int) {
	m.lab.Exec("kvm1", "sh", "-c", fmt.Sprintf("cd /srv/shared && seq -f pad%%g.img %d | xargs touch", files))
}

var purgeAll = []string{"destroy", "-purge", "-auto-approve", "-confirm", "e2e"}

// TestCallsForEachGuest compares two fleets, so that what a command costs by itself cancels out.
// docs/reference/performance.md says what each call is for.
func TestCallsForEachGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	const few, many = 2, 12
	m := newMetered(t)
	m.env = []string{"NOVAPLAN_HOST_TIMEOUTS=read=10m"} // Statistics that come late would be replaced by more calls.
	count := func(n int) (create, purge int) {
		m.want(n)
		const serial = "-parallelism=1" // Operations that run together share some reads, by chance.
		return m.calls(0, "apply", "-auto-approve", serial).withoutHeartbeats(),
			m.calls(0, slices.Concat(purgeAll, []string{serial})...).withoutHeartbeats()
	}
	createFew, purgeFew := count(few)
	createMany, purgeMany := count(many)
	check := func(what string, calls int, want float64) {
		each := float64(calls) / (many - few)
		if t.Logf("%s: %.1f calls for each guest", what, each); each >= want+0.5 {
			t.Errorf("%s takes %.1f calls for each guest, want %.0f", what, each, want)
		}
	}
	check("apply", createMany-createFew, 20)
	check("destroy -purge", purgeMany-purgeFew, 29)
}

// TestCallsFollowTheChange has limits that one more call for each instance or file would exceed.
func TestCallsFollowTheChange(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const n = 40
	m := newMetered(t)
	m.env = []string{"NOVAPLAN_HOST_TIMEOUTS=read=10m"} // Statistics that come late would be replaced by more calls.
	atMost := func(what string, got, limit int) {
		t.Helper()
		if t.Logf("%s: %d", what, got); got > limit {
			t.Errorf("%s: %d, want at most %d", what, got, limit)
		}
	}
	m.want(n)
	m.apply()
	m.pad(600)
	m.lab.Virsh("kvm2", "pool-refresh", strings.TrimSpace(m.lab.Virsh("kvm2", "pool-list", "--name")))
	plan := m.calls(0, "plan", "-detailed-exitcode")
	atMost("calls of a plan", plan.withoutHeartbeats(), n+100)
	atMost("scans of a plan", plan.byProcedure[callScanPool], 1)
	m.want(n + 1)
	apply := m.calls(0, "apply", "-auto-approve")
	atMost("calls for one more instance", apply.withoutHeartbeats()-plan.withoutHeartbeats(), 100)

	kept := "/srv/shared/np-" + m.instance("instance.web[0]").UUID + "-root-0.qcow2"
	m.lab.Exec("kvm1", "qemu-img", "create", "-qf", "qcow2", "-F", "qcow2", "-b", kept, "/srv/shared/clone.qcow2")
	m.meter.reset(0)
	m.run(purgeAll...).exits(1).says("clone.qcow2")
	purge := m.meter.reset(0)
	atMost("domains read by a purge", purge.byProcedure[callDomainXML], 15*n)
	atMost("scans of a purge", purge.byProcedure[callScanPool], n-1)
	if left := m.lab.Exec("kvm1", "sh", "-c", "ls /srv/shared/np-*-root-*"); strings.TrimSpace(left) != kept {
		t.Errorf("left are %s, want only %s, which backs a foreign file", left, kept)
	}
}

func TestServerReadsOnlyWhatChanged(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	m := newMetered(t)
	k := serve(m.fleet, "")
	m.want(6)
	m.write("running.auto.npvars", "running = 2\n")
	m.apply()
	k.until("a plan reads no definition, and no file for each instance", func() bool {
		c := m.calls(0, "plan", "-detailed-exitcode")
		return c.byProcedure[callDomainXML] == 0 && c.byProcedure[callVolumeXML] < 6
	})
	m.pad(16384)
	m.want(7)
	m.run("plan").ok().says("16,384 files", "1 instance to create")
}

// A command about one guest opens its files instead of scanning the pool, and still notices that one is gone.
func TestOneGuestCostsNoScan(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	m := newMetered(t)
	k := serve(m.fleet, "")
	m.want(4)
	m.write("running.auto.npvars", "running = 4\n")
	m.apply()
	reboot := []string{"reboot", "web-0", "-hard", "-auto-approve"}
	for _, command := range [][]string{{"status", "web-0", "-detailed-exitcode"}, reboot} {
		k.until(command[0]+" scans no pool", func() bool {
			c := m.calls(0, command...)
			t.Logf("%s: %d calls", command[0], c.withoutHeartbeats())
			return c.byProcedure[callScanPool] == 0
		})
	}
	m.lab.Exec("kvm1", "rm", "/srv/shared/np-"+m.instance("instance.web[0]").UUID+"-root-0.qcow2")
	m.run("status", "web-0", "-detailed-exitcode").exits(2).says("root")
	m.run(reboot...).exits(1)

	m.lab.Exec("kvm1", "sh", "-c", "rm /srv/shared/np-image-*[!k]")
	m.run("status", "web-1", "-detailed-exitcode").exits(2).says("np-image-")
}
