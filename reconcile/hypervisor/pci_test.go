package hypervisor_test

import (
	"maps"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestPCIWithNICsAt(t *testing.T) {
	has := hypervisor.PCIAddresses{"board": "pcie", "disk/root": "0a", "nic/a": "01", "nic/b": "02", "nic/c": "03"}
	backup := hypervisor.PCIAddresses{"board": "pcie", "disk/root": "05", "nic/a": "02", "nic/b": "01", "nic/c": "0a"}
	want := hypervisor.PCIAddresses{"board": "pcie", "disk/root": "0a", "nic/a": "02", "nic/b": "01", "nic/c": "03"}
	if got := has.WithNICsAt(backup); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	backup["board"] = "pci"
	if !maps.Equal(has.WithNICsAt(backup), has) {
		t.Error("it takes the addresses of another board")
	}
}

func TestPCIToKeep(t *testing.T) {
	type addresses = hypervisor.PCIAddresses
	known := addresses{"root": "05", "nic": "09", "gone": "0a"}
	has := addresses{"root": "06", "nic": "02", "new": "0a", "in the way": "05"}
	for name, c := range map[string]struct {
		domain hypervisor.Domain
		want   addresses
	}{
		"running": {hypervisor.Domain{Power: hypervisor.PowerRunning, PCI: has}, has},
		"off":     {hypervisor.Domain{Power: hypervisor.PowerOff, PCI: has}, addresses{"root": "05", "nic": "09", "new": "0a"}},
		"rescued": {hypervisor.Domain{Power: hypervisor.PowerRunning}, known},
	} {
		if got := c.domain.PCIToKeep(known); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
