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
func (l *lab) credentials(host string) hypervisor.Credentials {
	c, _ := l.world.OpenDirect(host).ReadCredentials(l.t.Context())
	return c
}

// moveFirstTo moves the first instance, and returns the errors of the operations.
func (l *lab) moveFirstTo(host string) (errors string) {
	l.spec.Instances[0].Host = spec.NewAddress("host", host)
	ids := l.approve()
	if err := l.c.AwaitOperations(l.t.Context(), ids); err != nil {
		l.t.Fatal(err)
	}
	for _, id := range ids {
		op, _ := l.rec.State().Operations.Get(id)
		errors += op.Error
	}
	return errors
}

func TestCertificatesAreKeptRenewedAndRetired(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		visit := func(hosts string) hypervisor.Credentials {
			for host := range strings.FieldsSeq(hosts) {
				if failure := l.moveFirstTo(host); failure != "" {
					t.Fatal(failure)
				}
			}
			return l.credentials("kvm1")
		}
		first := visit("kvm1 kvm3 kvm2 kvm1")
		l.kill()
		l.startController()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "WriteCredentials", After: time.Second})
		if visit("kvm2 kvm1") != first || first.Key == "" || l.world.TriggeredFaults()[sim.Delay] > 0 {
			t.Error("the next controller has written certificates again")
		}
		time.Sleep(pki.HostRenewal)
		if renewed := visit("kvm2"); renewed.Certificate == first.Certificate || renewed.Authority != first.Authority {
			t.Error("the certificate isn't renewed under the same authority")
		}
		if err := l.world.OpenDirect("kvm1").DeleteCredentials(t.Context()); err != nil {
			t.Fatal(err)
		}
		visit("kvm1") // although that route has just worked
		l.spec.Hosts = l.spec.Hosts[:2]
		l.apply()
		if left := l.credentials("kvm3"); left != (hypervisor.Credentials{}) {
			t.Errorf("a host that has left keeps %+v", left)
		}
		if visit("kvm2").Authority == first.Authority {
			t.Error("the key of a host that has left is still trusted")
		}
		l.checkConverged()
	})
}

func TestNothingIsSentWithoutCertificates(t *testing.T) {
	tier.Of(t, tier.CI)
	for cause, prevent := range map[string]func(*sim.World){
		"the site's own certificates": func(w *sim.World) { w.SetSiteCertificates("kvm2", "site") },
		"WriteCredentials":            func(w *sim.World) { w.Inject(sim.Fault{Kind: sim.Fail, Method: "WriteCredentials"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.applyOnFirst()
			prevent(l.world)
			if failure := l.moveFirstTo("kvm2"); !strings.Contains(failure, cause) || !strings.Contains(failure, "native_tls") ||
				l.runningByHost()["kvm1"] != 1 {
				t.Errorf("a live move ends with %q, want %q", failure, cause)
			}
			l.spec.Instances[0].State = spec.Stopped
			l.moveFirstTo("kvm1")
			l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "SendVolume", After: time.Second})
			if failure := l.moveFirstTo("kvm2"); failure != "" || l.world.TriggeredFaults()[sim.Delay] > 0 {
				t.Errorf("the idle disk doesn't go through the controller: %s", failure)
			}
			l.spec.Instances[0].State = spec.Running
			l.apply()
			l.world.SetSiteCertificates("kvm1", "site")
			l.world.SetSiteCertificates("kvm2", "site")
			if failure := l.moveFirstTo("kvm1"); failure != "" {
				t.Errorf("with the site's certificates on both hosts: %s", failure)
			}
			l.checkPlanEmpty()
		})
	}
}
