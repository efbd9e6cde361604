package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestARuleReachesItsGuestsAfterAFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 3, false)
		f.lead()
		defer f.crash()
		id := f.launch("flavor.small")
		host := f.becomes(id, "ACTIVE").Host.Name
		f.must(f.view().AddSecurityGroup(t.Context(), id, cloud.DefaultGroup))
		group := f.view().SecurityGroupsOf(f.becomes(id, "ACTIVE"))[0].ID
		for protocol, begin := range map[string]func() (end func()){
			"tcp": func() func() { return f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SetFilters"}) },
			"udp": func() func() {
				f.world.SetCondition(host, sim.Cut)
				return func() { f.world.SetCondition(host, sim.Up) }
			},
		} {
			end := begin()
			rule := spec.SecurityRule{Direction: spec.Ingress, Protocol: protocol, CIDR: "10.0.0.0/8"}
			f.must(f.view().AddRules(t.Context(), group, []cloud.Rule{{SecurityRule: rule}}))
			time.Sleep(5 * time.Minute)
			end()
			if got := f.becomes(id, "ACTIVE").Have.Security; got.Unsure || !slices.Contains(got.Rules, rule.String()) {
				t.Errorf("without %s: %+v\n%s", rule, got, f.dump())
			}
		}
		f.must(f.view().RemoveSecurityGroup(t.Context(), id, group))
		if got := f.becomes(id, "ACTIVE").Have.Security; !got.Closed || len(got.Rules) > 0 {
			t.Errorf("without groups it has %+v", got)
		}
	})
}

func TestServersFollowTheMembersOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 3, false)
		f.lead()
		defer f.crash()
		id := f.launch("flavor.small")
		first := f.becomes(id, "ACTIVE")
		wantPeers := func(want ...string) {
			t.Helper()
			f.becomes(id, "ACTIVE")
			var got []string
			for _, d := range f.world.Truth().Domains {
				for _, r := range d.Filters[first.Have.NICs[0].MAC].Rules {
					if !r.Out {
						got = append(got, r.Peer)
					}
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("its host admits %v, want %v\n%s", got, want, f.dump())
			}
		}
		f.world.SetCondition(first.Host.Name, sim.Cut)
		second := f.launch("flavor.small")
		f.becomes(second, "ACTIVE")
		f.world.SetCondition(first.Host.Name, sim.Up)
		wantPeers("10.0.0.2/31")
		f.must(f.view().Delete(t.Context(), second))
		wantPeers("10.0.0.2/32")
	})
}

func TestAPlanLeavesTheAddressOfAPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		f.lead()
		defer f.crash()
		v := f.view()
		_, err := v.CreatePorts(t.Context(), []cloud.NewPort{{Network: v.IDOf("network.lan"), IP: "10.0.0.2"}})
		f.must(err)
		if ip := f.becomes(f.launch("flavor.small"), "ACTIVE").Have.NICs[0].IP; ip != "10.0.0.3" {
			t.Errorf("the server has %s", ip)
		}
	})
}

// volumeBecomes is becomes for a volume.
func (f *clientFleet) volumeBecomes(id string, status cloud.VolumeStatus, gib int64) *cloud.Volume {
	f.t.Helper()
	time.Sleep(5 * time.Minute)
	vol, err := f.view().Volume(id)
	f.must(err)
	if vol.Status != status || vol.GiB != gib {
		f.t.Fatalf("the volume is %s with %d GiB, want %s with %d; object %+v\n%s",
			vol.Status, vol.GiB, status, gib, vol.Object, f.dump())
	}
	return vol
}

func TestALocalVolumeStaysWithItsFirstHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newClientFleet(t, 2, false), t.Context()
		f.lead()
		defer f.crash()
		first, second := f.launch("flavor.small"), f.launch("flavor.small")
		vol, err := f.view().CreateVolume(ctx, cloud.NewVolume{GiB: 1})
		f.must(err)
		f.must(f.view().ExtendVolume(ctx, vol.ID, 2))
		f.volumeBecomes(vol.ID, cloud.VolumeAvailable, 2)
		f.must(f.view().AttachVolume(ctx, first, cloud.Attachment{Volume: vol.ID}))
		f.volumeBecomes(vol.ID, cloud.VolumeInUse, 2)

		f.must(f.view().ExtendVolume(ctx, vol.ID, 100_000)) // within the quota, but more than the pool has
		if f.volumeBecomes(vol.ID, cloud.VolumeInUse, 2).Fault == nil {
			t.Error("nothing says why it didn't grow")
		}
		remove := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DetachDisk"})
		f.must(f.view().DetachVolume(ctx, first, vol.ID))
		f.volumeBecomes(vol.ID, cloud.VolumeInUse, 2)
		remove()
		f.must(f.view().DetachVolume(ctx, first, vol.ID))
		f.volumeBecomes(vol.ID, cloud.VolumeAvailable, 2)

		err = f.view().AttachVolume(ctx, second, cloud.Attachment{Volume: vol.ID})
		if err == nil || !strings.Contains(err.Error(), "local pool") {
			t.Errorf("attaching it on another host: %v", err)
		}
		f.must(f.view().DeleteVolume(ctx, vol.ID))
		if time.Sleep(5 * time.Minute); len(f.view().Volumes()) > 0 {
			t.Errorf("it is still there\n%s", f.dump())
		}
	})
}
