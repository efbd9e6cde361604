//go:build lab

package libvirt_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkGuestUse gives a booted guest on kvm1 known work, and compares the figures with that and with its own.
func checkGuestUse(
	ctx context.Context, t *testing.T, lab *labtest.Lab, host hypervisor.Host, def hypervisor.Definition,
) {
	read := func() hypervisor.Use {
		all, err := host.GuestUse(ctx)
		must(t, err)
		return all[def.UUID]
	}
	before := read()
	lab.Virsh("kvm1", "dommemstat", def.Name, "--period", "1", "--live")
	lab.Type("kvm1", def.Name, "dd if=/dev/vda of=/dev/null bs=1M count=8 iflag=direct; "+
		"dd if=/dev/zero of=/dev/vda bs=1M seek=60 count=3 oflag=direct; ip link set eth0 up; "+
		"arping -D -c1 -w1 -I eth0 "+lab.Gateway+"; "+
		`echo used $(awk '/MemTotal/{t=$2}/MemAv/{print t-$2}' /proc/meminfo) $(cat /sys/class/net/eth0/st*/tx_bytes)`)
	said, err := lab.Serial("kvm1", def.Name).WaitLine(ctx, regexp.MustCompile(`used \d+ \d+`))
	must(t, err)
	var usedKiB, sent int64
	_, err = fmt.Sscanf(said[strings.LastIndex(said, "used"):], "used %d %d", &usedKiB, &sent)
	must(t, err)
	after := read()
	t.Logf("before %+v, after %+v; the guest says: %s", before, after, said)
	if (after.Disks.In-before.Disks.In)>>20 != 8 || (after.Disks.Out-before.Disks.Out)>>20 != 3 ||
		sent == 0 || after.NICs.Out < sent || after.NICs.Out > sent+4096 || after.CPUTime <= before.CPUTime {
		t.Error("the figures aren't those of its work")
	}
	eventually(t, "the guest's own figure of its memory", func() bool {
		off := read().GuestKiB - usedKiB
		return max(off, -off) < usedKiB/5
	})
}

// checkUseOfHungGuest stops a guest's QEMU. That may cost one reading, and no other call.
func checkUseOfHungGuest(ctx context.Context, t *testing.T, host hypervisor.Host, def hypervisor.Definition) {
	resume := hangQEMU(t, def.UUID)
	eventually(t, "a reading that hangs", func() bool {
		soon, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := host.GuestUse(soon)
		return err != nil
	})
	_, err := host.ListDomains(ctx)
	must(t, err)
	if all, err := host.GuestUse(ctx); err != nil || all[def.UUID].NICs.Devices != 1 || all[def.UUID].MemoryMiB != 0 {
		t.Errorf("want only the kernel's figures: %+v, %v", all, err)
	}
	resume()
	eventually(t, "all figures again", func() bool {
		all, _ := host.GuestUse(ctx)
		return all[def.UUID].Disks.In > 0
	})
}
