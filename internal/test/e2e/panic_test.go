//go:build lab

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestPanic: a guest whose kernel panics counts as crashed, regardless of its own panic handling, and is restarted as
// its block specifies.
func TestPanic(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 1, pair)
	f.counter()
	f.edit("instances.np.hcl", "image.linux\n  pool             = pool.local", "image.counter\n  pool = pool.local")
	f.apply()
	counts := f.ticks(onShared)
	in := f.instance(onShared)
	f.lab.Type(in.HostName, in.Domain, "echo c >/proc/sysrq-trigger")
	domainState := func() string { return f.lab.Virsh(in.HostName, "domstate", "--reason", in.Domain) }
	hasCrashed := func() bool { return strings.Contains(domainState(), "crashed") }
	if !tooltest.Until(200*time.Millisecond, patience, hasCrashed) {
		t.Fatalf("it is %s", domainState())
	}
	if changes := f.plan().Changes; len(changes) != 1 || changes[0].Reason.Code != "found-crashed" {
		t.Fatalf("%+v", changes)
	}
	f.apply()
	f.settled()
	if after := f.ticks(onShared); after[onShared].Boots != counts[onShared].Boots+1 {
		t.Errorf("%+v, then %+v", counts, after)
	}
}
