package xmlpatch_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

func TestTies(t *testing.T) {
	add := func(xml string) xmlpatch.Edit { return xmlpatch.Edit{Add: "/domain/devices", XML: xml} }
	for _, c := range []struct {
		edit xmlpatch.Edit
		want string
	}{
		{add(`<disk type='block'><source dev='/dev/sdb'/><target dev='vdz'/></disk>`), "vdz: the block device /dev/sdb"},
		{add(`<disk type='file'><source file='/srv/a'/><target dev='vdz'/></disk>`), "vdz: the disk /srv/a"},
		{add(`<disk type='volume'><source pool='p' volume='v'/></disk>`), "disk: the disk v"},
		{add(`<disk type='block' device='cdrom'><source dev='/dev/sr0'/></disk>`), "disk: the block device /dev/sr0"},
		{add(`<disk type='file' device='cdrom'><source file='/srv/a.iso'/></disk>`), ""},
		{add(`<disk type='network'><source protocol='nbd'><host name='nas'/></source></disk>`), ""},
		{add(`<sound/><hostdev type='mdev'/>`), "hostdev: a device (mdev)"},
		{add(`<filesystem><source dir='/srv'/></filesystem>`), "filesystem: the folder /srv"},
		{add(`<interface type='direct'><source dev='eth1'/></interface>`), ""},
		{add(`<interface type='bridge'><source bridge='br0'/></interface>`), ""},
		{add(`<tpm><backend type='passthrough'/></tpm>`), "tpm: the TPM"},
		{add(`<tpm><backend type='emulator'/></tpm>`), ""},
		{add(`<rng><backend model='random'>/dev/urandom</backend></rng>`), ""},
		{xmlpatch.Edit{Replace: "/domain/devices/serial", XML: `<serial type='dev'><source path='/dev/ttyS0'/></serial>`},
			"serial: the port /dev/ttyS0"},
		{xmlpatch.Edit{Set: "/domain/devices/serial/source/@path", Value: "/dev/ttyS0"}, "xml_patch: the device /dev/ttyS0"},
		{xmlpatch.Edit{Add: "/domain", XML: `<q:commandline xmlns:q='q'><q:arg value='-drive'/>` +
			`<q:arg value='file=/srv/x.qcow2,if=none'/><q:arg value='-no-hpet'/></q:commandline>`},
			"commandline: QEMU's -drive /srv/x.qcow2"},
		{xmlpatch.Edit{Add: "/domain/os", XML: `<kernel>/boot/vmlinuz</kernel>`}, "kernel: the kernel /boot/vmlinuz"},
		{xmlpatch.Edit{Add: "/domain/os", XML: `<cmdline>root=/dev/vda1</cmdline>`}, ""},
		{xmlpatch.Edit{Remove: "/domain/devices/video"}, ""},
	} {
		var got []string
		for _, tie := range c.edit.Ties() {
			got = append(got, tie.Subject+": "+tie.What)
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%+v: got %q, want %q", c.edit, got, c.want)
		}
	}
}
