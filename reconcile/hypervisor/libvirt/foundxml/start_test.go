package foundxml_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

func TestStartNeeds(t *testing.T) {
	const share = "/var/lib/nova/mnt/0123456789abcdef0123456789abcdef"
	disk := func(source string) string { return "<disk>" + source + "<target dev='vdb'/></disk>" }
	for _, c := range []struct {
		device, want string
		onlyNovas    bool
	}{
		{"<tpm><backend type='emulator'><encryption secret='s'/></backend></tpm>", "tpm: secret s", false},
		{"<tpm><backend type='emulator'/></tpm>", "", false},
		{disk("<source file='/a'><encryption><secret type='passphrase' uuid='s'/></encryption></source>"),
			"vdb: secret s", false},
		{disk("<auth><secret type='ceph' usage='cinder'/></auth>"), "vdb: secret ceph cinder", false},
		{disk("<source file='" + share + "/volume-9d0e8c55-0000-4000-8000-000000000001'/>"),
			"vdb: mount " + share, false},
		{disk("<source file='/var/lib/nova/instances/x/disk'/>"), "", false},
		{disk("<source dev='/dev/disk/by-id/wwn-1'/>"), "vdb: login /dev/disk/by-id/wwn-1", true},
		{disk("<source dev='/dev/disk/by-path/ip-a-lun-0'/>"), "vdb: login /dev/disk/by-path/ip-a-lun-0", false},
		{disk("<source dev='/dev/mapper/x_disk-dmcrypt'/>"), "vdb: login /dev/mapper/x_disk-dmcrypt", true},
		{disk("<source dev='/dev/nova/x_disk'/>"), "", false},
		{"<filesystem><source dir='" + share + "'/><target dir='data'/></filesystem>", "data: mount " + share, false},
		{"<hostdev type='mdev'><source><address uuid='m'/></source></hostdev>", "mdev: mediated device m", false},
		{"<interface type='vhostuser'><mac address='A'/><source path='/s'/></interface>",
			"port-a: port vhostuser /s", true},
		{"<interface type='bridge'><filterref filter='f'/></interface>", "nwfilter: nwfilter f", false},
		{"<serial><log file='/i/console.log'/></serial><console><log file='/i/console.log'/></console>",
			"console: folder /i", true},
	} {
		for _, name := range []string{"instance-0000002a", "by-hand"} {
			needs, err := foundxml.StartNeeds(
				"<domain><name>" + name + "</name><devices>" + c.device + "</devices></domain>")
			var got []string
			for _, n := range needs {
				got = append(got, fmt.Sprintf("%s: %s %s", n.Subject, n.Kind, n.Name))
			}
			want := c.want
			if c.onlyNovas && name == "by-hand" {
				want = ""
			}
			if err != nil || strings.Join(got, ", ") != want {
				t.Errorf("%s with %s: got %q (%v), want %q", name, c.device, got, err, want)
			}
		}
	}
}
