//go:build lab

package libvirt_test

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestMeasureCopy reads a file with several tables, each in a download of its own.
func TestMeasureCopy(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}
	_, err := host.EnsurePool(t.Context(), pool)
	must(t, err)
	v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: 2 << 30})
	must(t, err)
	lab.Exec("kvm1", "qemu-io", "-c", "write -c 0 8M", "-c", "write -c 1G 8M", "-c", "write 1600M 4M", v.Path)
	got, err := host.MeasureCopy(t.Context(), pool, v.Name)
	if must(t, err); got < 20<<20 || got > 22<<20 {
		t.Errorf("20 MiB of data are measured as %d bytes", got)
	}
}
