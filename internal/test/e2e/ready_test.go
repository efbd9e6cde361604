//go:build lab

package e2e

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// lateService is a guest that starts its agent and its web server some seconds after its boot, and only on its first.
const lateService = `
instance "web" {
  flavor    = flavor.tiny
  image     = image.linux
  pool      = pool.local
  user_data = <<-END
    #!/bin/sh
    [ "$(cat /data/boots)" = 1 ] || exit
    sleep 2
    /lib/agent &
    mkdir /run/www && echo fine >/run/www/healthz && httpd -p 8080 -h /run/www
    echo "the service is up"
  END
  nic { network = network.lan }
  ready {
    agent   = true
    serial  = "the service is up"
    port    = 8080
    http    = "/healthz"
    timeout = "5m"
  }
}
`

// TestReadinessChecks waits for a real guest with every kind of check. After a reboot in which the guest serves nothing,
// each check fails by itself, although the serial log still has the line of the first boot.
func TestReadinessChecks(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 1, lateService)
	f.apply()
	f.shell(`busybox wget -qO- "http://$0:8080/healthz" | grep fine`, f.instance("instance.web").Addresses[0])

	f.edit("instances.np.hcl", `timeout = "5m"`, `timeout = "2s"`)
	f.apply()
	before := f.ticks("instance.web")
	f.run("reboot", "-hard", "instance.web").exits(1).says(`"the service is up" hasn't appeared on its serial port`)
	f.edit("instances.np.hcl", `serial  = "the service is up"`, "")
	f.run("apply", "-auto-approve").exits(1).says("its guest agent doesn't answer")
	f.edit("instances.np.hcl", "agent   = true", `serial = "ready after"`)
	f.bootedAgain("instance.web", before["instance.web"], 1)
	f.run("apply", "-auto-approve").exits(1).says(":8080 can't be reached: connection refused")
	f.run("status", "-detailed-exitcode").exits(2).says("not ready")

	// What this boot has printed counts, also for a check that was written later.
	f.edit("instances.np.hcl", "port    = 8080", "")
	f.edit("instances.np.hcl", `http    = "/healthz"`, "")
	f.apply()
	f.settled()
}
