package doctor

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func TestSettingsThatRiskLostWritesAreReported(t *testing.T) {
	emulated, postCopy := []string{"qemu"}, spec.Migration{OnTimeout: spec.PostCopy, NativeTLS: spec.TLSNever}
	cases := map[string]struct {
		virtTypes []string
		qemu      int
		settings  spec.Migration
		warnings  int
	}{
		"defaults":       {emulated, 7_002_000, spec.Migration{}, 0},
		"post-copy":      {emulated, 7_002_000, postCopy, 1},
		"downtime":       {emulated, 7_002_000, spec.Migration{MaxDowntimeMs: 100}, 1},
		"fixed QEMU":     {emulated, 9_000_000, postCopy, 0},
		"kvm":            {[]string{"kvm", "qemu"}, 7_002_000, postCopy, 0},
		"no QEMU at all": {nil, 0, postCopy, 0},
	}
	for name, c := range cases {
		info := hypervisor.HostInfo{VirtTypes: c.virtTypes, HypervisorVersion: c.qemu}
		if got := checkLostWrites(&spec.Host{}, info, &c.settings); len(got) != c.warnings {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
