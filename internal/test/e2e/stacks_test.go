//go:build lab

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const shopFolder = `
novaplan { stack = "shop" }
volume "data" {
  size = "16MiB"
  pool = pool.shared
}
instance "web" {
  flavor           = flavor.tiny
  image            = image.counter
  pool             = pool.shared
  host             = host.kvm["1"]
  shutdown_timeout = "1s"
  nic { network = network.lan }
  attach { volume = volume.data }
}
`

// TestTenant runs a tenant's guest with the tenant's own token, has the fleet's operator move it by a drain, and finds
// it again after the servers were lost.
func TestTenant(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const web = "shop/instance.web"
	c := newTrio(t, `quota "shop" { instances = 1 }`)
	c.counter()
	c.apply()
	var token struct{ Secret string }
	decode(t, c.run("token", "create", "-name", "shop", "-role", "operator",
		"-stack", "shop", "-json").ok().stdout, &token)

	shop := c.fleet.in(t)
	shop.dir = t.TempDir()
	shop.env = append(slices.DeleteFunc(slices.Clone(c.env), func(setting string) bool {
		return strings.HasPrefix(setting, "NOVAPLAN_CLIENT_")
	}), "NOVAPLAN_TOKEN="+token.Secret)
	shop.write("shop.np.hcl", shopFolder)
	shop.apply()
	counts := shop.ticks(web)
	shop.edit("shop.np.hcl", `host             = host.kvm["1"]`, "")
	shop.apply()
	shop.run("snapshot", "-auto-approve", "-name", "first", "instance.web").ok()

	c.drain("1")
	c.apply()
	if on := shop.instance(web).HostName; on == "kvm1" {
		t.Errorf("%s is still on %s", web, on)
	}
	shop.ranOn(counts)
	shop.settled()
	shop.run("history", "instance.web").ok().says("draining")
	c.witness.none(t)

	for _, m := range c.members {
		c.kill(m)
	}
	c.env, c.served = nil, false
	c.run("takeover", "-auto-approve").ok()
	c.apply()
	c.settled()
	c.run("status", "-all", "-o", "json").ok().says(web, "shop/volume.data", "shop/snapshot.first")
}
