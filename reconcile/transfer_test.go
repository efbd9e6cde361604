package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// wantTransfer replaces the last instance's block by a removed block that gives it to a stack.
func (f *clientFleet) wantTransfer(stack string) {
	last := len(f.spec.Instances) - 1
	f.spec.Removed = append(f.spec.Removed, spec.Removed{From: f.spec.Instances[last].Address, ToStack: stack})
	f.spec.Instances = f.spec.Instances[:last]
}

func TestAdoptedGuestGoesToItsProject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.lead()
		defer func() { f.crash() }()
		def := strangerWithOneDisk() // A cold move would stream the others byte by byte.
		f.wantAdopted(def)
		f.spec.Instances[0].Metadata = map[string]string{spec.NovaName: "My Web"}
		f.apply()
		block := f.spec.Instances[0]

		f.wantTransfer("shop")
		p := f.plan()
		if len(p.Errors) > 0 || len(p.Operations) > 0 || len(p.Changes) != 1 || p.Changes[0].Irreversible == "" {
			t.Fatalf("the plan: %+v", p)
		}
		if !strings.Contains(fmt.Sprint(p.Warnings), "those of 52:54:00:00:02:01 aren't recorded") {
			t.Errorf("nothing warns of the NIC without a block: %+v", p.Warnings)
		}
		f.apply()
		f.crash()
		f.lead()
		s := f.becomes(def.UUID, "ACTIVE")
		if s.Name != "My Web" || s.Address != "shop/instance.old1-0a0a0a0a" || s.Object.Change != nil ||
			s.Object.Fault != nil {
			t.Fatalf("the server: %+v, with %+v", s, s.Object)
		}
		if stamp := f.domainOf(def).Stamp; stamp.Address != string(s.Address) || stamp.Stack != "shop" {
			t.Errorf("the stamp: %+v", stamp)
		}
		if p := f.plan(); !p.Empty() || len(p.Errors) > 0 {
			t.Errorf("the folder's next plan: %+v", p)
		}

		removed := f.spec.Removed
		f.spec.Instances, f.spec.Removed = []spec.Instance{block}, nil // as after `git revert`
		if p := f.plan(); len(p.Errors) != 1 || len(p.Operations) > 0 ||
			!strings.Contains(p.Errors[0].Summary, "that guest is "+string(s.Address)+" now") {
			t.Errorf("a folder takes the guest back: %+v", p)
		}
		f.spec.Instances, f.spec.Removed = nil, removed

		if err := f.view().Change(t.Context(), def.UUID, cloud.Shelve, nil); err == nil {
			t.Error("it can be shelved")
		}
		f.must(f.view().Migrate(t.Context(), def.UUID, cloud.Migration{}))
		if s := f.becomes(def.UUID, "ACTIVE"); s.Have.Host != "host.kvm2" {
			t.Errorf("it is on %s", s.Have.Host)
		}
		v := f.view()
		f.must(v.Resize(t.Context(), def.UUID, v.IDOf("flavor.large"), nil))
		if s := f.becomes(def.UUID, "ACTIVE"); s.Have.Size.VCPUs != 2 {
			t.Errorf("it has %+v, with %+v", s.Have.Size, s.Object.Fault)
		}
		f.must(f.view().Change(t.Context(), def.UUID, cloud.Stop, nil))
		f.becomes(def.UUID, "SHUTOFF")
		f.must(f.view().Delete(t.Context(), def.UUID))
		time.Sleep(5 * time.Minute)
		f.must(f.view().Restore(t.Context(), def.UUID))
		f.becomes(def.UUID, "ACTIVE")
		f.checkInvariants()
	})
}

// An exported folder has the stack's blocks. This guest has a disk in the fleet's only pool, and one outside.
func TestFolderLeavesTheDisksOfATransferredGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.lead()
		defer f.crash()
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		f.wantTransfer("shop")
		f.apply()
		s := f.becomes(def.UUID, "ACTIVE")

		st := f.rec.State()
		proposed := planner.Propose(st, st.Part("shop"), plan.Options{Tenant: "shop"})
		if pool := proposed.Desired.Index.Instances[s.Address].Pool; pool != "" {
			t.Errorf("its disks are to move to %s", pool)
		}
	})
}

// The guest's disks say nothing about where the folder's new instances go.
func TestNewInstanceBesideATransferredGuestIsGivenThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.lead()
		defer f.crash()
		def := stranger(1)
		f.wantAdopted(def)
		f.spec.Pools[0].Path = "/srv/elsewhere"
		f.apply()
		f.wantTransfer("shop")
		f.apply()
		f.becomes(def.UUID, "ACTIVE")

		st := f.rec.State()
		part := *st.Part("shop")
		web := spec.Instance{Address: part.Instances[0].Address + "_web", Name: "web", Flavor: "flavor.small"}
		part.Instances = append(slices.Clone(part.Instances), web)
		proposed := planner.Propose(st, &part, plan.Options{Tenant: "shop"})
		if pool := proposed.Desired.Index.Instances[web.Address].Pool; pool != "pool.vms" {
			t.Errorf("its pool is %q", pool)
		}
	})
}

// The filter of a NIC without an address passes those of all other guests.
func TestNewNICsOfATransferredGuestGetAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.spec.Networks[0].IPv6CIDR = "fd00::/64"
		f.lead()
		defer f.crash()
		def := stranger(1)
		f.wantAdopted(def)
		f.spec.Instances[0].NICs[0].FixedIP = "10.0.0.77"
		f.apply()
		f.wantTransfer("shop")
		f.apply()
		f.becomes(def.UUID, "ACTIVE")

		f.must(f.view().Update(t.Context(), def.UUID, "update", func(_ *cloud.Server, p *state.Put) error {
			in := p.Block.Instance // An exported folder can write this.
			in.NICs = append(slices.Clip(in.NICs), spec.NIC{Name: "nic1", Network: "network.lan", MAC: "52:54:00:00:03:01"})
			p.Task = string(cloud.TaskUpdate)
			return nil
		}))
		nics := f.becomes(def.UUID, "ACTIVE").Have.NICs
		if len(nics) != 2 || nics[0].IP != "10.0.0.77" || nics[0].IPv6 != "" || nics[1].IP == "" || nics[1].IPv6 == "" {
			t.Errorf("its NICs are %+v", nics)
		}
	})
}

func TestTransfersThatAreRefused(t *testing.T) {
	for want, edit := range map[string]func(*clientFleet){
		"only adopted guests can": func(f *clientFleet) {
			f.wantInstances(1)
			f.apply()
			f.wantTransfer("shop")
		},
		"refers to flavor.small": func(f *clientFleet) {
			f.wantTransfer("shop")
			f.spec.Flavors = f.spec.Flavors[1:]
		},
		"stack shop would exceed its quota": func(f *clientFleet) {
			f.wantTransfer("shop")
			f.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaInstances: 0}}}
		},
		"can't be the name of a stack": func(f *clientFleet) { f.wantTransfer("my shop") },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newClientFleet(t, 2, false)
			f.lead()
			defer f.crash()
			f.wantAdopted(stranger(1))
			f.apply()
			edit(f)
			if p := f.plan(); p.Blocked() == nil || !strings.Contains(p.Errors[0].Summary, want) {
				t.Errorf("want %q, got %+v", want, p.Errors)
			}
		})
	}
}
