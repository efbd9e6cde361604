//go:build lab

package libvirt_test

import (
	"net"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestProbeTellsSilenceFromOtherFailures(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	lab.UseSSH()
	probe := func(uri string, wait time.Duration) (hypervisor.Speaker, error) {
		return openHost(t, "kvm1", uri).(hypervisor.Prober).Probe(t.Context(), wait)
	}
	want := func(want hypervisor.Speaker, wait time.Duration) {
		t.Helper()
		for _, uri := range []string{lab.Hosts[0].URI, lab.Hosts[0].SSHURI()} {
			if got, err := probe(uri, wait); got != want || err != nil {
				t.Errorf("%s: %q and %v, want %q", uri, got, err, want)
			}
		}
	}
	want(hypervisor.SpeakerLibvirt, time.Minute)
	if got, err := probe("qemu+tls://"+lab.Hosts[0].Address+"/system?pkipath="+t.TempDir(), time.Minute); err == nil {
		t.Errorf("without certificates: %q", got)
	}
	stalled, err := net.Listen("tcp", "127.0.0.1:0") // The kernel accepts, and no sshd greets.
	must(t, err)
	defer stalled.Close()
	if got, err := probe("qemu+ssh://"+stalled.Addr().String()+"/system", 9*time.Second); got == "" {
		t.Errorf("a stalled sshd gives no sign of life: %v", err)
	}
	lab.StopLibvirtd("kvm1")
	want(hypervisor.SpeakerAddress, time.Minute)
	lab.Cut("kvm1")
	want("", 3*time.Second)
}
