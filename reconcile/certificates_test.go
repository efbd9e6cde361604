package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// credentials returns what the QEMU of a host has been given.
func (f *fleet) credentials(host string) hypervisor.Credentials {
	c, _ := f.world.OpenDirect(host).ReadCredentials(f.t.Context())
	return c
}

// moveFirstTo moves the first instance, and returns the errors of the operations.
func (f *fleet) moveFirstTo(host string) (errors string) {
	f.spec.Instances[0].Host = spec.NewAddress("host", host)
	ids := f.approve()
	if err := f.c.AwaitOperations(f.t.Context(), ids); err != nil {
		f.t.Fatal(err)
	}
	for _, id := range ids {
		op, _ := f.rec.State().Operations.Get(id)
		errors += op.Error
	}
	return errors
}

func TestCertificatesAreKeptRenewedAndRetired(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		visit := func(hosts string) hypervisor.Credentials {
			for host := range strings.FieldsSeq(hosts) {
				if failure := f.moveFirstTo(host); failure != "" {
					t.Fatal(failure)
				}
			}
			return f.credentials("kvm1")
		}
		first := visit("kvm1 kvm3 kvm2 kvm1")
		f.kill()
		f.startController()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "WriteCredentials", After: time.Second})
		if visit("kvm2 kvm1") != first || first.Key == "" || f.world.TriggeredFaults()[sim.Delay] > 0 {
			t.Error("the next controller has written certificates again")
		}
		time.Sleep(pki.HostRenewal)
		if renewed := visit("kvm2"); renewed.Certificate == first.Certificate || renewed.Authority != first.Authority {
			t.Error("the certificate isn't renewed under the same authority")
		}
		if err := f.world.OpenDirect("kvm1").DeleteCredentials(t.Context()); err != nil {
			t.Fatal(err)
		}
		visit("kvm1") // although that route has just worked
		f.spec.Hosts = f.spec.Hosts[:2]
		f.apply()
		if left := f.credentials("kvm3"); left != (hypervisor.Credentials{}) {
			t.Errorf("a host that has left keeps %+v", left)
		}
		if visit("kvm2").Authority == first.Authority {
			t.Error("the key of a host that has left is still trusted")
		}
		f.checkConverged()
	})
}

func TestNothingIsSentWithoutCertificates(t *testing.T) {
	tier.Of(t, tier.CI)
	for cause, prevent := range map[string]func(*sim.World){
		"the site's own certificates": func(w *sim.World) { w.SetSiteCertificates("kvm2", "site") },
		"WriteCredentials":            func(w *sim.World) { w.Inject(sim.Fault{Kind: sim.Fail, Method: "WriteCredentials"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.applyOnFirst()
			prevent(f.world)
			if failure := f.moveFirstTo("kvm2"); !strings.Contains(failure, cause) || !strings.Contains(failure, "native_tls") ||
				f.runningByHost()["kvm1"] != 1 {
				t.Errorf("a live move ends with %q, want %q", failure, cause)
			}
			f.spec.Instances[0].State = spec.Stopped
			f.moveFirstTo("kvm1")
			f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "SendVolume", After: time.Second})
			if failure := f.moveFirstTo("kvm2"); failure != "" || f.world.TriggeredFaults()[sim.Delay] > 0 {
				t.Errorf("the idle disk doesn't go through the controller: %s", failure)
			}
			f.spec.Instances[0].State = spec.Running
			f.apply()
			f.world.SetSiteCertificates("kvm1", "site")
			f.world.SetSiteCertificates("kvm2", "site")
			if failure := f.moveFirstTo("kvm1"); failure != "" {
				t.Errorf("with the site's certificates on both hosts: %s", failure)
			}
			f.checkPlanEmpty()
		})
	}
}
