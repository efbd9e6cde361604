//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const pooled = `
instance "vm" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  host   = host.kvm["3"]
  nic { network = network.lan }
}
`

// TestPoolsAsTheyAre: plan and doctor give the cause and the cure for each pool that can't work, and the others work.
func TestPoolsAsTheyAre(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, dir: t.TempDir(), config: t.TempDir(), lab: labtest.Up(t, 3,
		labtest.Traits("kvm1", "lang=de", "shared=squash", "user=libvirt-qemu"),
		labtest.Traits("kvm2", "lang=de", "shared=squash"),
		labtest.Traits("kvm3", "lang=de", "shared=refuse", "pool=ro"))}
	f.use("pools", "123", pooled)
	before, err := os.Stat(f.lab.Shared.Outside)
	if err != nil {
		t.Fatal(err)
	}
	f.run("plan").exits(1).says("every user of kvm1 can read and change its disks", "allow_world_readable")
	f.edit("hosts.np.hcl", `pool "shared" {`, `pool "shared" {`+"\nallow_world_readable = true")
	f.run("plan").says("read-only", "remount,rw", "may not look into it", "anonuid")
	if p := f.plan(); len(p.Unplaced) != 1 {
		t.Errorf("the instance is planned into a read-only pool: %+v", p.Changes)
	}
	if after, err := os.Stat(f.lab.Shared.Outside); err != nil || !after.ModTime().Equal(before.ModTime()) {
		t.Errorf("a plan has written to a pool (%v)", err)
	}
	f.run("doctor").says("remount,rw", "root is squashed", "anonuid=64055", `user = "+64055"`)

	// QEMU can't enter this folder, so the create fails at its last step.
	local := f.lab.Hosts[0].Local.Outside
	if err := os.Chmod(local, 0o700); err != nil {
		t.Fatal(err)
	}
	f.edit("instances.np.hcl", `["3"]`, `["1"]`)
	f.run("apply", "-auto-approve").exits(1)
	if left, _ := filepath.Glob(local + "/*"); len(left) != 1 || filepath.Ext(left[0]) != ".ok" {
		t.Errorf("a failed create has left %v, want only the marker that retires the image's name", left)
	}

	f.edit("instances.np.hcl", "pool.local", "pool.shared")
	f.apply()
	f.ticks("instance.vm")
	f.run("console", "-log", "instance.vm").ok().says(f.subnet() + ".101/24 gateway " + f.lab.Gateway)
	f.edit("instances.np.hcl", `["1"]`, `["2"]`)
	f.run("plan").ok().says("may fail: QEMU runs as user 64055 on kvm1")
}
