//go:build lab

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// A full pool pauses a guest at its first write, which stores its marker. That write isn't lost.
func TestGuestOfAFullPoolGoesOn(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guardedGuest, "db", "pool = pool.small\nstate = \"stopped\""))
	const dir = "/var/lib/libvirt/small"
	f.lab.Exec("kvm1", "sh", "-c", `mkdir "$0" && mount -t tmpfs -o size=256m small "$0"`, dir)
	f.write("small.np.hcl", fmt.Sprintf("pool \"small\" {\npath = %q\nshared = false\n}\n", dir))
	f.apply()
	f.lab.Exec("kvm1", "sh", "-c", `! cat /dev/zero >"$0/filler"`, dir)
	f.run("start", "-auto-approve", "instance.db") // It fails if the guest is paused before it was seen running.
	f.until(func() bool { return f.instance("instance.db").State == "paused" })
	f.run("status").ok().says("pool "+dir+" is full (0 MiB of 256 MiB free)", "instance.db: it should run")

	f.lab.Exec("kvm1", "rm", dir+"/filler")
	f.apply()
	marker := f.marker("instance.db")
	f.lab.Virsh("kvm1", "destroy", f.instance("instance.db").Domain)
	f.follow(f.run("status"), "^start").ok()
	if now := f.marker("instance.db"); now != marker {
		t.Errorf("its disk was %s and is %s", marker, now)
	}
}

func TestCephQuotaIsSeen(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guardedGuest, "db", "pool = pool.ceph"))
	ceph := f.lab.Ceph("vms")
	f.write("ceph.np.hcl", ceph.Block("ceph"))
	f.apply()
	marker := f.marker("instance.db")
	for _, quota := range []string{"max_bytes", "max_objects"} {
		ceph.Run("ceph", "osd", "pool", "set-quota", "vms", quota, "1")
		f.until(func() bool { return strings.Contains(ceph.Run("ceph", "osd", "pool", "ls", "detail"), "full_quota") })
		lift := "osd pool set-quota vms " + quota + " 0"
		for _, command := range []string{"status", "plan", "doctor"} {
			// On a busy machine, Ceph's client may take longer than a command waits for it.
			var r result
			f.until(func() bool { r = f.run(command); return strings.Contains(r.stdout+r.stderr, "is full") })
			r.says("under Ceph's quota", "`ceph "+lift+"`")
		}
		ceph.Run("ceph", strings.Fields(lift)...)
	}
	f.lab.Virsh("kvm1", "destroy", f.instance("instance.db").Domain)
	f.follow(f.run("status"), "^start").ok()
	if now := f.marker("instance.db"); now != marker {
		t.Errorf("its disk was %s and is %s", marker, now)
	}
}
