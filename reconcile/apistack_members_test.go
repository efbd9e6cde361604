package reconcile_test

import (
	"bytes"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// countAdmitting returns how many guests of each host admit an address.
func (f *clientFleet) countAdmitting(ip string) map[string]int {
	count := map[string]int{}
	for _, d := range stampedDomains(f.world.Truth()) {
		if slices.ContainsFunc(d.Filters[d.Definition.NICs[0].MAC].Rules, func(r hypervisor.FilterRule) bool {
			return !r.Out && netip.MustParsePrefix(r.Peer).Contains(netip.MustParseAddr(ip))
		}) {
			count[d.Host]++
		}
	}
	return count
}

// approvalCounter counts the plans in a controller's log, including empty ones.
type approvalCounter struct{ atomic.Int64 }

func (c *approvalCounter) Write(line []byte) (int, error) {
	c.Add(int64(bytes.Count(line, []byte("msg=approved"))))
	return len(line), nil
}

func TestRequestsDontWaitForTheFiltersOfAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 3, false)
		f.opts.Parallelism = 4
		var approvals approvalCounter
		f.opts.Log = slog.New(slog.NewTextHandler(&approvals, nil))
		f.lead()
		defer f.crash()
		v := f.view()
		first, err := v.Launch(t.Context(), cloud.Launch{
			Name: "web", Min: 90, Flavor: v.IDOf("flavor.small"), Image: v.IDOf("image.debian"),
		})
		f.must(err)
		f.becomes(first[0].ID, "ACTIVE")
		f.world.SetCondition("kvm3", sim.Cut)
		time.Sleep(time.Minute)
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: 5 * time.Second})
		launch := func() (ip string) {
			id := f.launch("flavor.small")
			for f.server(id).Status() == "BUILD" {
				time.Sleep(time.Second)
			}
			in, _ := f.rec.State().Instances.Get(string(f.server(id).Object.Address))
			return in.NICs[0].IP
		}

		earlier, later := launch(), launch()
		if n := f.countAdmitting(earlier); n["kvm1"]+n["kvm2"] > 40 {
			t.Errorf("the second server has waited until these admit the first: %v", n)
		}
		time.Sleep(5 * time.Minute)
		if n := f.countAdmitting(later); n["kvm1"]+n["kvm2"] != 62 {
			t.Errorf("with kvm3 cut off, only these admit the new member: %v", n)
		}
		approvals.Store(0)
		if time.Sleep(5 * time.Minute); approvals.Load() == 0 || approvals.Load() > 20 {
			t.Errorf("the guests of kvm3 were planned for %d times in five minutes", approvals.Load())
		}
		f.world.SetCondition("kvm3", sim.Up)
		time.Sleep(5 * time.Minute)
		if n := f.countAdmitting(later); n["kvm3"] != 30 {
			t.Errorf("after kvm3's return, only these admit the new member: %v", n)
		}
	})
}
