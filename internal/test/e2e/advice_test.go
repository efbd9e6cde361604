//go:build lab

package e2e

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// A full pool pauses a guest at the write of its marker, and nothing resumes it unasked.
func TestRefusedStopLeadsOutOfAnIOError(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1,
		fmt.Sprintf(guardedGuest, "db", "pool = pool.small\nstate = \"stopped\"\non_io_error = \"leave\""))
	const dir = "/var/lib/libvirt/small"
	f.lab.Exec("kvm1", "sh", "-c", `mkdir "$0" && mount -t tmpfs -o size=256m small "$0"`, dir)
	f.write("small.np.hcl", fmt.Sprintf("pool \"small\" {\npath = %q\nshared = false\n}\n", dir))
	f.apply()
	f.lab.Exec("kvm1", "sh", "-c", `! cat /dev/zero >"$0/filler"`, dir)
	f.run("start", "-auto-approve", "instance.db") // It fails if the guest is paused before it was seen running.
	f.until(func() bool { return f.instance("instance.db").State == "paused" })
	refused := f.run("stop", "-auto-approve", "instance.db").exits(1).says("Free space in its pool")

	f.lab.Exec("kvm1", "rm", dir+"/filler")
	f.follow(refused, "^start").ok()
	marker := f.marker("instance.db")
	f.lab.Virsh("kvm1", "destroy", f.instance("instance.db").Domain)
	f.follow(f.run("reboot", "instance.db").exits(1), "^start").ok()
	if now := f.marker("instance.db"); now != marker {
		t.Errorf("its disk was %s and is %s", marker, now)
	}
}
