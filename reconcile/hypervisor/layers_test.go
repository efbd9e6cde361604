package hypervisor_test

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestCanCommit(t *testing.T) {
	confined := func(family hypervisor.Family) hypervisor.System {
		return hypervisor.System{Family: family, Security: hypervisor.SecurityAppArmor}
	}
	for name, c := range map[string]struct {
		host hypervisor.HostInfo
		want bool
	}{
		"Debian":  {hypervisor.HostInfo{System: confined(hypervisor.FamilyDebian), LibvirtVersion: 11_003_000}, false},
		"unknown": {hypervisor.HostInfo{System: confined(""), LibvirtVersion: 12_000_000}, false},
		"mended":  {hypervisor.HostInfo{System: confined(""), LibvirtVersion: 12_001_000}, true},
		"Ubuntu":  {hypervisor.HostInfo{System: confined(hypervisor.FamilyUbuntu), LibvirtVersion: 10_000_000}, true},
		"plain":   {hypervisor.HostInfo{LibvirtVersion: 9_000_000}, true},
	} {
		if got := c.host.CanCommit(); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}
