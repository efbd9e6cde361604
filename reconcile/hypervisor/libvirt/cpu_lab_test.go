//go:build lab

package libvirt_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestCompareCPU: a host says which features of a CPU it can't give a guest.
func TestCompareCPU(t *testing.T) {
	tier.Of(t, tier.All)
	host := openHost(t, "kvm1", shared.Get(t).Hosts[0].UnixURI())
	const poor = `<cpu mode="custom" match="exact"><model fallback="forbid">Penryn</model></cpu>`
	const rich = `<cpu mode="custom" match="exact"><model fallback="forbid">Penryn</model>` +
		`<feature policy="require" name="avx512f"/></cpu>`
	withCores := strings.Replace(rich, "avx512f", "ht", 1)
	for _, cpu := range []string{"", poor, withCores} {
		if lacks, err := host.CompareCPU(t.Context(), cpu); err != nil || lacks != "" {
			t.Errorf("%q: lacks %q, %v", cpu, lacks, err)
		}
	}
	lacks, err := host.CompareCPU(t.Context(), rich)
	if err != nil || !strings.Contains(lacks, "avx512f") || strings.Contains(lacks, ":") {
		t.Errorf("lacks %q, %v", lacks, err)
	}
	t.Logf("lacks %q", lacks)
}
