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
		l := newClientLab(t, 3, false)
		l.lead()
		defer l.crash()
		id := l.launch("flavor.small")
		host := l.becomes(id, "ACTIVE").Host.Name
		l.must(l.view().AddSecurityGroup(t.Context(), id, cloud.DefaultGroup))
		group := l.view().SecurityGroupsOf(l.becomes(id, "ACTIVE"))[0].ID
		for protocol, begin := range map[string]func() (end func()){
			"tcp": func() func() { return l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SetFilters"}) },
			"udp": func() func() {
				l.world.SetCondition(host, sim.Cut)
				return func() { l.world.SetCondition(host, sim.Up) }
			},
		} {
			end := begin()
			rule := spec.SecurityRule{Direction: spec.Ingress, Protocol: protocol, CIDR: "10.0.0.0/8"}
			l.must(l.view().AddRules(t.Context(), group, []cloud.Rule{{SecurityRule: rule}}))
			time.Sleep(5 * time.Minute)
			end()
			if got := l.becomes(id, "ACTIVE").Have.Security; got.Unsure || !slices.Contains(got.Rules, rule.String()) {
				t.Errorf("without %s: %+v\n%s", rule, got, l.dump())
			}
		}
		l.must(l.view().RemoveSecurityGroup(t.Context(), id, group))
		if got := l.becomes(id, "ACTIVE").Have.Security; !got.Closed || len(got.Rules) > 0 {
			t.Errorf("without groups it has %+v", got)
		}
	})
}

func TestServersFollowTheMembersOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 3, false)
		l.lead()
		defer l.crash()
		id := l.launch("flavor.small")
		first := l.becomes(id, "ACTIVE")
		wantPeers := func(want ...string) {
			t.Helper()
			l.becomes(id, "ACTIVE")
			var got []string
			for _, d := range l.world.Truth().Domains {
				for _, r := range d.Filters[first.Have.NICs[0].MAC].Rules {
					if !r.Out {
						got = append(got, r.Peer)
					}
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("its host admits %v, want %v\n%s", got, want, l.dump())
			}
		}
		l.world.SetCondition(first.Host.Name, sim.Cut)
		second := l.launch("flavor.small")
		l.becomes(second, "ACTIVE")
		l.world.SetCondition(first.Host.Name, sim.Up)
		wantPeers("10.0.0.2/31")
		l.must(l.view().Delete(t.Context(), second))
		wantPeers("10.0.0.2/32")
	})
}

func TestAPlanLeavesTheAddressOfAPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		l.lead()
		defer l.crash()
		v := l.view()
		_, err := v.CreatePorts(t.Context(), []cloud.NewPort{{Network: v.IDOf("network.lan"), IP: "10.0.0.2"}})
		l.must(err)
		if ip := l.becomes(l.launch("flavor.small"), "ACTIVE").Have.NICs[0].IP; ip != "10.0.0.3" {
			t.Errorf("the server has %s", ip)
		}
	})
}

// volumeBecomes is becomes for a volume.
func (l *clientLab) volumeBecomes(id string, status cloud.VolumeStatus, gib int64) *cloud.Volume {
	l.t.Helper()
	time.Sleep(5 * time.Minute)
	vol, err := l.view().Volume(id)
	l.must(err)
	if vol.Status != status || vol.GiB != gib {
		l.t.Fatalf("the volume is %s with %d GiB, want %s with %d; object %+v\n%s",
			vol.Status, vol.GiB, status, gib, vol.Object, l.dump())
	}
	return vol
}

func TestALocalVolumeStaysWithItsFirstHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newClientLab(t, 2, false), t.Context()
		l.lead()
		defer l.crash()
		first, second := l.launch("flavor.small"), l.launch("flavor.small")
		vol, err := l.view().CreateVolume(ctx, cloud.NewVolume{GiB: 1})
		l.must(err)
		l.must(l.view().ExtendVolume(ctx, vol.ID, 2))
		l.volumeBecomes(vol.ID, cloud.VolumeAvailable, 2)
		l.must(l.view().AttachVolume(ctx, first, cloud.Attachment{Volume: vol.ID}))
		l.volumeBecomes(vol.ID, cloud.VolumeInUse, 2)

		l.must(l.view().ExtendVolume(ctx, vol.ID, 100_000)) // within the quota, but more than the pool has
		if l.volumeBecomes(vol.ID, cloud.VolumeInUse, 2).Fault == nil {
			t.Error("nothing says why it didn't grow")
		}
		remove := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DetachDisk"})
		l.must(l.view().DetachVolume(ctx, first, vol.ID))
		l.volumeBecomes(vol.ID, cloud.VolumeInUse, 2)
		remove()
		l.must(l.view().DetachVolume(ctx, first, vol.ID))
		l.volumeBecomes(vol.ID, cloud.VolumeAvailable, 2)

		err = l.view().AttachVolume(ctx, second, cloud.Attachment{Volume: vol.ID})
		if err == nil || !strings.Contains(err.Error(), "local pool") {
			t.Errorf("attaching it on another host: %v", err)
		}
		l.must(l.view().DeleteVolume(ctx, vol.ID))
		if time.Sleep(5 * time.Minute); len(l.view().Volumes()) > 0 {
			t.Errorf("it is still there\n%s", l.dump())
		}
	})
}
