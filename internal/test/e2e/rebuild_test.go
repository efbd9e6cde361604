//go:build lab

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// anew declares an instance whose guest prints its user data, and the contents of its own root disk when that is
// attached as the second disk.
const anew = `
instance "anew" {
  image     = image.linux
  flavor    = flavor.tiny
  pool      = pool.local
  user_data = <<-EOT
    #!/bin/sh
    echo told=first
    [ ! -e /data/mended ] || echo "mended from outside"
    [ "$(cat /sys/block/vdb/serial)" = root ] || exit 0
    mount -t ext4 /dev/vdb2 /mnt && echo "second: marker=$(cat /mnt/marker) " && touch /mnt/mended
    umount /mnt
  EOT
  nic { network = network.lan }
}
`

// TestRebuildAndRescue rebuilds a guest: its old data moves to the trash, it picks up the current spec, and it keeps
// its name and addresses. The guest is then rescued: it boots from a fresh disk, and changes made to its own disk
// persist after the rescue.
func TestRebuildAndRescue(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 1, anew)
	const address = "instance.anew"
	f.apply()
	log := f.log(address)
	written := f.hears(log, `data: boots=\d+ marker=`)
	f.hears(log, `^told=first`)
	before := f.instance(address)

	f.edit("instances.np.hcl", "told=first", "told=second")
	f.edit("instances.np.hcl", "  nic {",
		"  config_drive {\n    type   = \"configdrive-2\"\n    format = \"iso9660\"\n  }\n  nic {")
	f.apply().says("novaplan rebuild instance.anew")
	f.run("rebuild", "-auto-approve", address).ok().says("-/+", "rebuild was asked for")
	f.hears(log, `config drive: sr0`)
	fresh := f.hears(log, `data: boots=\d+ marker=`)
	f.hears(log, `^told=second`)
	if !strings.Contains(fresh, "boots=1 ") || marker(fresh) == marker(written) {
		t.Errorf("its disk is the old one:\n%s\n%s", written, fresh)
	}
	after := f.instance(address)
	if before.UUID != after.UUID || before.Domain != after.Domain || before.HostName != after.HostName ||
		!slices.Equal(before.NICs, after.NICs) {
		t.Errorf("it was %+v and is %+v", before, after)
	}
	if trash := f.status().Trash; len(trash) != 1 || len(trash[0].Disks) != 1 ||
		!strings.Contains(trash[0].Disks[0], "-root-0.qcow2") {
		t.Errorf("trash: %+v", trash)
	}
	f.settled()
	f.rescue(address, marker(fresh))
}

// rescue boots a guest from a rescue disk, has it modify its own disk, identified by the marker own, and ends the
// rescue.
func (f *fleet) rescue(address, own string) {
	f.t.Helper()
	log := f.log(address)
	f.edit("instances.np.hcl", "  user_data", "  state = \"rescued\"\n  user_data")
	f.apply().says("!~", "boots image.linux")
	rescued := f.hears(log, `data: boots=\d+ marker=`)
	if second := f.hears(log, `^second: marker=`); !strings.Contains(rescued, "boots=1 ") || marker(rescued) == own ||
		marker(second) != own {
		f.t.Errorf("its root had marker %s; it boots\n%s\n%s", own, rescued, second)
	}
	if is := f.instance(address).State; is != "rescued" {
		f.t.Errorf("it is %s", is)
	}
	f.settled()

	f.edit("instances.np.hcl", "  state = \"rescued\"\n", "")
	f.apply().says("!~", "boots its own root disk")
	back := f.hears(log, `data: boots=\d+ marker=`)
	if !strings.Contains(back, "boots=2 ") || marker(back) != own {
		f.t.Errorf("its root had marker %s and it boots\n%s", own, back)
	}
	f.hears(log, `^mended from outside`)
	if trash := f.status().Trash; len(trash) != 2 {
		f.t.Errorf("trash: %+v", trash)
	}
	f.settled()
}

// marker extracts from a line the word that the guest wrote to its disk at first boot.
func marker(line string) string {
	_, rest, _ := strings.Cut(line, "marker=")
	word, _, _ := strings.Cut(rest, " ")
	return word
}
