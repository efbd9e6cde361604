//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/browsertest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const webInstances = `
instance "web" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.shared
  nic { network = network.lan }
}

instance "desktop" {
  flavor  = flavor.tiny
  image   = image.linux
  pool    = pool.shared
  display = "spice"
  nic { network = network.lan }
}
`

// TestWeb uses the page and the consoles in Chromium; internal/server/web/test/lab.js has the steps. They begin with
// both guests on kvm1 and alpha as the leader, and the browser talks only to gamma.
func TestWeb(t *testing.T) {
	tier.Of(t, tier.All)
	browsertest.Require(t)
	t.Parallel()
	c := newTrio(t, webInstances)
	c.drain("2", "3")
	c.apply()
	c.drain()
	c.apply()

	c.run("operator", "settings", "set", "-auto-apply", "none").ok()
	alpha, gamma := c.member("alpha"), c.member("gamma")
	gamma.addSetting(t, "console_ttl", "1s")
	for _, m := range c.members {
		m.addSetting(t, "spec_dir", c.dir)
		c.kill(m)
		c.start(m)
	}
	c.lead(gamma)
	expired := strings.TrimSpace(c.run("console", "-web", "instance.web").ok().stdout)
	c.lead(alpha)
	before := c.ticks("instance.web", "instance.desktop")

	c.browse("lab.js", alpha, gamma, "SPEC_DIR="+c.dir, "EXPIRED_LINK="+expired)
	c.ranOn(before)
	c.witness.none(t)
}

const webBackups = `
instance "db" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  nic { network = network.lan }
  backup {
    interval = "24h"
    pool     = pool.shared
  }
}
`

// TestWebBackups backs a guest up in Chromium, kills the leader, and restores the guest in the same tab.
func TestWebBackups(t *testing.T) {
	tier.Of(t, tier.All)
	browsertest.Require(t)
	t.Parallel()
	c := newTrio(t, webBackups)
	c.apply()
	c.ticks("instance.db")
	c.lead(c.member("alpha"))
	c.browse("lab-backups.js", c.member("alpha"), c.member("gamma"))
	c.witness.none(t)
}

// browse runs a script whose browser talks only to the follower, and which may kill the leader.
func (c *trio) browse(script string, leader, follower *member, env ...string) {
	c.t.Helper()
	program, _ := build() // the servers run it already
	browsertest.RunVia(c.t, c.desk.CommandPrefix(), script, slices.Concat(c.env, env, []string{
		"PROGRAM=" + program.path, "FOLLOWER=https://" + follower.machine.Address + ":" + apiPort,
		fmt.Sprint("LEADER_PID=", leader.process.Process.Pid),
		"XDG_CONFIG_HOME=" + c.config, "XDG_CACHE_HOME=" + filepath.Join(program.dir, "cache"),
	})...)
}

// addSetting adds a line to a member's configuration, for its next start.
func (m *member) addSetting(t *testing.T, name, value string) {
	t.Helper()
	text, err := os.ReadFile(m.config)
	if err == nil {
		err = os.WriteFile(m.config, fmt.Appendf(text, "%s = %q\n", name, value), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
