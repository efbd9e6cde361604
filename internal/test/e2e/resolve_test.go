//go:build lab

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestResolve leads a guest out of its freezes by the messages alone.
func TestResolve(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const db = "instance.db"
	f := newCounterFleet(t, 2, fmt.Sprintf(guardedGuest, "db", "pool = pool.local\nhost = host.kvm[\"1\"]"))
	f.apply()
	f.edit("instances.np.hcl", "host =", "# host =")
	f.apply()
	domain := f.instance(db).Domain
	goOn := func(keep, pattern string) result {
		t.Helper()
		shown := f.follow(f.run("status"), "^resolve").ok()
		kept := f.follow(shown, regexp.MustCompile(keep).FindStringSubmatch(shown.stdout)[1]).ok()
		f.follow(kept, "^apply").ok()
		f.ticks(db)
		f.hasMark(db, pattern, "vda")
		f.settled()
		return kept
	}
	write := func(host, file, pattern string) {
		f.lab.Exec(host, "qemu-io", "-c", "write -P "+pattern+" 15M 64k", file)
	}

	// In the middle of a cold migration, somebody starts the guest on both hosts.
	f.write("source.xml", f.lab.Virsh("kvm1", "dumpxml", "--inactive", domain))
	source := f.disksOf(db)["vda"]
	f.mark(db, "0x41", 0)
	f.killedIn("start", "migrate", "-cold", db)
	f.run("status", "-detailed-exitcode").exits(2).says("no command is carrying it out")
	if strings.Contains(f.lab.Virsh("kvm2", "domstate", domain), "shut off") {
		f.lab.Virsh("kvm2", "start", domain)
	}
	write("kvm1", source, "0x42")
	f.lab.Virsh("kvm1", "define", f.dir+"/source.xml")
	f.lab.Virsh("kvm1", "start", domain)
	f.follow(f.run("status").says("it is running on kvm1 and running on kvm2 at once"), "^resolve").says("-keep kvm1")
	f.run("apply", "-auto-approve").exits(1).says("`novaplan resolve instance.db`")
	kept := goOn(`(-keep kvm1)`, "0x42")
	same(f, "domains", f.domains(), []string{"kvm1 running " + domain})
	f.follow(kept, "^revert").ok().says("revert its resolve")
	f.hasMark(db, "0x41", "vda")

	// A backup tool leaves two overlays, of a guest that runs and of one that is off.
	for _, pattern := range []string{"0x43", "0x44"} {
		f.lab.Virsh("kvm1", "destroy", domain)
		for _, name := range []string{"one", "two"} {
			f.lab.Virsh("kvm1", "snapshot-create-as", domain, name, "--disk-only", "--no-metadata")
		}
		if write("kvm1", f.disksOf(db)["vda"], pattern); pattern == "0x43" {
			f.lab.Virsh("kvm1", "start", domain)
		}
		goOn(`(\S+): with the overlays`, pattern)
	}
	f.run("migrate", "-auto-approve", db).ok()
	f.hasMark(db, "0x44", "vda")
	if trash := fmt.Sprint(f.status().Trash); strings.Count(trash, ".one") != 2 || strings.Count(trash, ".two") != 2 {
		t.Errorf("the trash lacks overlays: %s", trash)
	}
}
