//go:build lab

package e2e

import (
	"bytes"
	"cmp"
	"os/exec"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	clientsKey      = "AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
	clientsUserData = `#!/bin/sh
grep -q ` + clientsKey + ` /run/cidata/meta-data && grep -q '"role": *"front"' /run/cidata/meta-data &&
  echo "user data of $(hostname) found the key and the metadata" >/dev/ttyS0
`
)

// openstack runs Debian's client on the desk, with a token of a project, and returns its output.
func (c *trio) openstack(token, project string, args ...string) string {
	c.t.Helper()
	line := append(append(c.desk.CommandPrefix(), cloudtest.Program(c.t, "openstack", "python3-openstackclient")),
		args...)
	cmd := exec.CommandContext(within(c.t), line[0], line[1:]...)
	var out, complaints bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, &out, &complaints
	cmd.Env = []string{
		"HOME=" + c.dir, "PATH=/usr/sbin:/usr/bin", "OS_CACERT=" + c.caCert,
		"OS_AUTH_URL=https://" + c.members[0].machine.Address + ":" + apiPort + "/identity/v3",
		"OS_USERNAME=" + token[:strings.LastIndexByte(token, '_')], "OS_PASSWORD=" + token,
		"OS_PROJECT_NAME=" + project,
	}
	if err := cmp.Or(start(cmd), cmd.Wait()); err != nil {
		c.t.Fatalf("openstack %q: %v\n%s%s", args, err, &out, &complaints)
	}
	return strings.TrimSpace(out.String())
}

// TestOpenStackClient creates a guest with Nova's own client, has the fleet's operator move it by a drain, and deletes
// it.
func TestOpenStackClient(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	c := newTrio(t, "")
	c.apply()
	token := strings.TrimSpace(c.run("token", "create", "-name", "ann", "-role", "operator", "-stack",
		"shop").ok().stdout)
	c.write("ann.pub", "ssh-ed25519 "+clientsKey+" ann\n")
	c.write("user-data", clientsUserData)
	c.openstack(token, "shop", "keypair", "create", "--public-key", "ann.pub", "ann")
	id := c.openstack(token, "shop", "server", "create", "--wait", "--flavor", "tiny", "--image", "linux", "--network",
		"lan",
		"--key-name", "ann", "--user-data", "user-data", "--property", "role=front", "-f", "value", "-c", "id", "Web 1")

	all, err := c.api.Status(t.Context(), wire.StatusRequest{})
	if err != nil || len(all.Instances) != 1 || all.Instances[0].UUID != id {
		t.Fatalf("the fleet has %+v, want server %s: %v", all, id, err)
	}
	web, first := all.Instances[0].Address, all.Instances[0].HostName
	shop := c.fleet.in(t)
	shop.dir = t.TempDir()
	shop.hears(shop.log(web), "user data of web-1 found the key and the metadata")
	if log := c.openstack(token, "shop", "console", "log", "show", "Web 1"); !strings.Contains(log, "found the key") {
		t.Errorf("the console's log is %q", log)
	}

	counts := shop.ticks(web)
	c.drain(strings.TrimPrefix(first, "kvm"))
	c.apply()
	if on := shop.instance(web).HostName; on == first {
		t.Errorf("%s is still on %s", web, on)
	}
	shop.ranOn(counts)
	if events := c.openstack(token, "shop", "server", "event", "list", id); !strings.Contains(events,
		"live-migration") {
		t.Errorf("the client isn't told of the move:\n%s", events)
	}

	c.openstack(token, "shop", "server", "delete", "--wait", "Web 1")
	if left := c.domains(); len(left) > 0 {
		t.Errorf("left on the hosts: %q", left)
	}
	c.witness.none(t)
}
