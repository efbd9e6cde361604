package reconcile_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// lostSite is what is known of a site after its loss.
type lostSite struct {
	guest     *state.Instance
	data      []sim.Data
	tpms      map[string]string
	variables map[string]string
}

// guestOfSite is a guest with UEFI, a TPM and a volume.
func guestOfSite(f *fleet) {
	windows(f)
	f.volumes(1024, 0)
}

func (f *fleet) checkIsBack(lost lostSite) {
	f.t.Helper()
	f.checkConverged()
	f.checkSees("after the restore", lost.data)
	now, was := f.only(), lost.guest
	if now.UUID != was.UUID || !slices.Equal(now.NICs, was.NICs) ||
		!maps.Equal(hypervisor.PCIAddresses(now.PCI).OfNICs(), hypervisor.PCIAddresses(was.PCI).OfNICs()) ||
		now.AttachedVolumes()[0].Volume.UUID != was.AttachedVolumes()[0].Volume.UUID {
		f.t.Errorf("it is %+v, and was %+v", now, was)
	}
	if len(lost.tpms) == 0 || len(lost.variables) == 0 {
		f.t.Error("the original had no firmware state")
	}
	f.checkTPMsKept(lost.tpms)
	f.checkFirmwareKept(lost.variables)
}

func TestSiteComesBackAfterAKillAtEachStep(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	var lost lostSite
	s := scenario{"site", false, func(f *fleet) { lost = f.loseSite() }, (*fleet).restoreSite, 1}
	killAtEach(t, s, func(f *fleet) { f.checkIsBack(lost) })
}

func TestSiteComesBackWithoutItsImage(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		lost := f.loseSite()
		f.restoreSite()
		f.apply()
		f.checkIsBack(lost)
		if files := fmt.Sprint(f.world.Truth()); strings.Contains(files, debianFile) {
			t.Errorf("a host has got the image: %s", files)
		}
	})
}

func TestSiteIsNotRestoredBesideTheOriginal(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		lost := f.loseSite()
		original := stranger(1)
		original.UUID, original.Disks = lost.guest.UUID, nil
		f.must(f.world.OpenDirect("kvm2").DefineDomain(t.Context(), original))
		f.restoreSite()
		f.apply()
		p, _, err := f.c.Plan(t.Context(), nil, plan.Options{RestoreAll: f.restoreAll})
		if f.must(err); f.only() != nil || !strings.Contains(fmt.Sprint(p.Errors), "kvm2 has the original") {
			t.Errorf("the guest is %+v, and the errors are %v", f.only(), p.Errors)
		}
	})
}

func TestNoServerMakesALostGuestBlank(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.loseSite()
		guestOfSite(f)
		p, _, err := f.c.Plan(t.Context(), new(f.copySpec()), plan.Options{Unasked: true})
		if f.must(err); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), "still to be restored") {
			t.Errorf("the operations are %+v, and the errors %v", p.Operations, p.Errors)
		}
	})
}
