//go:build lab

package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const withLargeDisk = `
instance "db" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "1TiB"
  image = image.counter
  pool  = pool.local

  shutdown_timeout = "1s"
}
`

// TestKilledWhileSkippingHoles kills the copy of a disk that is larger than those of the kill matrix. Its job is in
// pull mode, and outlives novaplan. The next apply must end it, and keep nothing of its copy.
func TestKilledWhileSkippingHoles(t *testing.T) {
	tier.Of(t, tier.All)
	const db = "instance.db"
	f := newCounterFleet(t, 1, withLargeDisk)
	f.counter()
	f.edit("hosts.np.hcl", "  bridge_mappings", "  capacity { disk = \"100TiB\" }\n  bridge_mappings")
	f.apply()
	f.writeTo(db, 0, "write -P 1 500G 256M")
	domain, files := f.instance(db).Domain, len(f.files())
	hasJob := func() bool { return strings.Contains(f.lab.Virsh("kvm1", "domjobinfo", domain), "Backup") }
	p := f.begin("snapshot", "-all-disks=false", "-name", "s", "-auto-approve", db)
	// The job needs a thousand requests of novaplan, which runs only for moments until the job is seen.
	isHeldInJob := func() bool {
		if p.signal(syscall.SIGSTOP); hasJob() {
			return true
		}
		p.signal(syscall.SIGCONT)
		return false
	}
	if !tooltest.Until(10*time.Millisecond, patience, isHeldInJob) {
		t.Fatal("no job was seen")
	}
	p.signal(syscall.SIGKILL)
	if p.wait(); !hasJob() {
		t.Fatal("the job has not outlived novaplan")
	}
	f.writeTo(db, 0, "write -P 2 500G 256M") // The job saves the old blocks in its copy.
	f.apply()
	if now := f.files(); hasJob() || len(now) != files+2 {
		t.Errorf("a job is left, or the snapshot hasn't added a copy and its label to %d files: %q", files, now)
	}
	f.writeTo(db, 0, "write -P 3 500G 1M")
	f.run("restore", db, "-snapshot", "s", "-auto-approve").ok()
	f.lab.Exec("kvm1", "qemu-io", "-rU", "-c", "read -P 2 500G 256M", f.disksOf(db)["vda"])
}
