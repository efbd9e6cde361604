//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const guestWithVolume = `
volume "data" {
  size = "16MiB"
  pool = pool.%[1]s # volume
}

instance "db" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.%[1]s # instance
  shutdown_timeout = "1s"
  attach { volume = volume.data }
  backup {
    interval = "24h"
    folder   = "backups"
  }
}
`

const guestDB = "instance.db"

func (f *fleet) isMirroring(domain string) bool {
	return strings.Contains(f.lab.Virsh("kvm1", "dumpxml", domain), "<mirror")
}

// beginSlowMove begins an apply that mirrors a root disk, and slows the mirror down to a crawl.
func (f *fleet) beginSlowMove(domain string) *process {
	f.t.Helper()
	p := f.begin("apply", "-auto-approve")
	f.retry(10*time.Millisecond, func() error {
		_, err := f.lab.TryVirsh("kvm1", "blockjob", domain, "vda", "--bandwidth", "1")
		return err
	})
	return p
}

// TestCancelMoveIntoFullCeph also ends the mirror of a killed apply, with its record and without.
func TestCancelMoveIntoFullCeph(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guestWithVolume, "local"))
	f.patience = 5 * time.Minute
	ceph := f.useCeph("hosts.np.hcl", "vms")
	f.edit("hosts.np.hcl", `disk  = "128MiB"`, `disk  = "512MiB"`)
	f.apply()
	domain, before := f.instance(guestDB).Domain, f.ticks(guestDB)
	f.writeTo(guestDB, 0, "write -P 9 32M 400M")
	f.edit("instances.np.hcl", "local # instance", "shared # instance")
	for _, command := range []string{"cancel", "takeover"} {
		p := f.beginSlowMove(domain)
		p.signal(syscall.SIGKILL)
		if p.wait(); command == "takeover" {
			f.must(os.RemoveAll(filepath.Join(f.dir, ".novaplan")))
		}
		if f.run(command, "-auto-approve").ok(); f.isMirroring(domain) {
			t.Fatalf("%s has left the mirror", command)
		}
	}

	p := f.beginSlowMove(domain)
	ceph.Run("ceph", "osd", "pool", "set-quota", ceph.Pool, "max_objects", "1")
	f.until(func() bool { return strings.Contains(ceph.Run("ceph", "osd", "pool", "ls", "detail"), "full_quota") })
	f.lab.Virsh("kvm1", "blockjob", domain, "vda", "--bandwidth", "0") // Its next writes hang.
	p.says("`novaplan cancel ")
	if out := f.follow(f.run("status"), "^cancel").ok().stdout; !strings.Contains(out, "undone") {
		t.Errorf("cancel says %q", out)
	}
	if out := p.wait().stderr; !strings.Contains(out, "goes to the trash") || !f.isMirroring(domain) {
		t.Errorf("the mirror didn't hang:\n%s", out)
	}
	f.mark(guestDB, "1", 0)
	f.hasMark(guestDB, "1", "vda")
	f.edit("instances.np.hcl", "shared # instance", "local # instance")
	f.apply()
	f.settled()

	ceph.Run("ceph", "osd", "pool", "set-quota", ceph.Pool, "max_objects", "0")
	f.until(func() bool { return !f.isMirroring(domain) })
	f.run("trash", "purge", guestDB, "-confirm", guestDB).ok()
	f.lab.Exec("kvm1", "qemu-io", "-r", "-U", "-c", "read -P 9 32M 400M", f.disksOf(guestDB)["vda"])
	f.ranOn(before)
}
