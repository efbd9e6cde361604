package reconcile_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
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
func guestOfSite(l *lab) {
	windows(l)
	l.volumes(1024, 0)
}

// loseSite runs a guest in another fleet, and leaves only its backups, which l has scanned.
func (l *lab) loseSite() lostSite {
	old := newLab(l.t, 1, false)
	old.rec = cluster.NewMemoryFrom(state.State{}, time.Now)
	_, err := old.rec.Propose(l.t.Context(), state.Command{Bootstrap: &state.Bootstrap{ // The matrix needs fixed UUIDs.
		ClusterID: "22222222-2222-4222-8222-222222222222", Fleet: "default", Mode: state.Sim, Level: state.Level,
	}})
	l.must(err)
	old.startController()
	defer old.kill()
	guestOfSite(old)
	old.keepBackups()
	old.do(backUp)
	lost := lostSite{data: old.writeAll(1)}
	old.do(backUp)
	lost.guest, lost.tpms, lost.variables = old.only(), old.tpms(), old.firmware()
	l.apply()
	copyBackups(old, l, "daily")
	l.do(scanOf("daily"))
	return lost
}

// restoreSite makes each further approval restore that guest, as repeating the command does.
func (l *lab) restoreSite() {
	guestOfSite(l)
	l.restoreAll = &plan.RestoreAll{From: "daily"}
}

func (l *lab) checkIsBack(lost lostSite) {
	l.t.Helper()
	l.checkConverged()
	l.checkSees("after the restore", lost.data)
	now, was := l.only(), lost.guest
	if now.UUID != was.UUID || !slices.Equal(now.NICs, was.NICs) ||
		!maps.Equal(hypervisor.PCIAddresses(now.PCI).OfNICs(), hypervisor.PCIAddresses(was.PCI).OfNICs()) ||
		now.AttachedVolumes()[0].Volume.UUID != was.AttachedVolumes()[0].Volume.UUID {
		l.t.Errorf("it is %+v, and was %+v", now, was)
	}
	if len(lost.tpms) == 0 || len(lost.variables) == 0 {
		l.t.Error("the original had no firmware state")
	}
	l.checkTPMsKept(lost.tpms)
	l.checkFirmwareKept(lost.variables)
}

func TestSiteComesBackAfterAKillAtEachStep(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	var lost lostSite
	s := scenario{"site", false, func(l *lab) { lost = l.loseSite() }, (*lab).restoreSite, 1}
	killAtEach(t, s, func(l *lab) { l.checkIsBack(lost) })
}

func TestSiteComesBackWithoutItsImage(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		lost := l.loseSite()
		l.restoreSite()
		l.apply()
		l.checkIsBack(lost)
		if files := fmt.Sprint(l.world.Truth()); strings.Contains(files, debianFile) {
			t.Errorf("a host has got the image: %s", files)
		}
	})
}

func TestSiteIsNotRestoredBesideTheOriginal(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		lost := l.loseSite()
		original := stranger(1)
		original.UUID, original.Disks = lost.guest.UUID, nil
		l.must(l.world.OpenDirect("kvm2").DefineDomain(t.Context(), original))
		l.restoreSite()
		l.apply()
		p, _, err := l.c.Plan(t.Context(), nil, plan.Options{RestoreAll: l.restoreAll})
		if l.must(err); l.only() != nil || !strings.Contains(fmt.Sprint(p.Errors), "kvm2 has the original") {
			t.Errorf("the guest is %+v, and the errors are %v", l.only(), p.Errors)
		}
	})
}

func TestNoServerMakesALostGuestBlank(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.loseSite()
		guestOfSite(l)
		p, _, err := l.c.Plan(t.Context(), new(l.copySpec()), plan.Options{Unasked: true})
		if l.must(err); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), "still to be restored") {
			t.Errorf("the operations are %+v, and the errors %v", p.Operations, p.Errors)
		}
	})
}
