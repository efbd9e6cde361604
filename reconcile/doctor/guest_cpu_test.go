package doctor

import (
	"context"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// domainHost is a host with one domain.
type domainHost struct {
	hypervisor.Host
	domain hypervisor.Domain
}

func (h *domainHost) ListDomains(context.Context) ([]hypervisor.Domain, error) {
	return []hypervisor.Domain{h.domain}, nil
}

// sameHost connects every host block to one host.
type sameHost struct {
	Hosts
	host hypervisor.Host
}

func (s sameHost) Connect(context.Context, *spec.Host) (hypervisor.Host, error) { return s.host, nil }

func TestInvariantTSCIsReportedUntilReboot(t *testing.T) {
	h := &domainHost{domain: hypervisor.Domain{UUID: "a", Power: hypervisor.PowerRunning, InvariantTSC: true}}
	c := newChecker(1)
	c.hosts, c.Parallel = sameHost{host: h}, 1
	c.State.Instances = c.State.Instances.With("instance.a", &state.Instance{
		Address: "instance.a", UUID: "a", Host: "host.kvm1", CPU: "<cpu><feature name='invtsc'/></cpu>",
	})
	if got := c.checkGuestCPUs(t.Context()); len(got) != 1 || !strings.Contains(got[0].Fix, "instance.a") {
		t.Errorf("got %+v, want a reboot of instance.a", got)
	}
	h.domain.InvariantTSC = false
	if got := c.checkGuestCPUs(t.Context()); len(got) != 0 {
		t.Errorf("got %+v after the reboot", got)
	}
}
