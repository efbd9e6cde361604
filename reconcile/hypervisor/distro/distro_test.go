package distro

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Detection and most advice are tested through doctor, on replayed hosts.

func TestAdvice(t *testing.T) {
	host := func(family hypervisor.Family, arch string) Host {
		return Of(hypervisor.HostInfo{System: hypervisor.System{Family: family}, Arch: arch})
	}
	for _, c := range [][2]string{
		{Host{}.Config(QEMU), "/etc/libvirt/libvirtd.conf (or virtqemud.conf)"},
		{host(hypervisor.FamilyRHEL, "").Restart(Storage), "systemctl restart virtstoraged (or libvirtd)"},
		{host(hypervisor.FamilyUbuntu, "").OpenPorts(49152, 49215), "ufw allow 49152:49215/tcp"},
		{host(hypervisor.FamilyDebian, "aarch64").Install(Emulator), "apt-get install qemu-system-arm"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestEachFaultOfAGroupHasItsCure(t *testing.T) {
	for fault, want := range map[hypervisor.PoolFault]string{
		hypervisor.PoolNoGroup: "vgcreate", hypervisor.PoolNoLVM: "lvm2", hypervisor.PoolWontActivate: "dmsetup remove",
	} {
		if cure := (Host{}).MendPool("/dev/san", fault); !strings.Contains(cure, want) {
			t.Errorf("%s: %s", fault, cure)
		}
	}
}
