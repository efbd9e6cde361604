package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// secure opens one port on all instances.
func (l *lab) secure(port int) {
	group := spec.SecurityGroup{Address: "security_group.web", Name: "web", Rules: []spec.SecurityRule{
		{Direction: spec.Ingress, Protocol: "tcp", FirstPort: port, LastPort: port},
	}}
	l.spec.SecurityGroups = []spec.SecurityGroup{group}
	for i := range l.spec.Instances {
		l.spec.Instances[i].SecurityGroups = []spec.Address{group.Address}
	}
}

// checkFilters checks that every NIC's filters match the spec and that no host keeps unused filters.
func (l *lab) checkFilters() {
	l.t.Helper()
	truth := l.world.Truth()
	for _, d := range stampedDomains(truth) {
		in := l.instance(d.Stamp.Address)
		if in == nil || in.Adopt != nil || l.fenced(d.Host) {
			continue
		}
		var want []int
		if len(in.SecurityGroups) > 0 {
			want = []int{l.spec.SecurityGroups[0].Rules[0].FirstPort}
		}
		for _, nic := range d.Definition.NICs {
			f, ok := d.Filters[nic.MAC]
			if got := portsOf(f); !ok || nic.Filter == nil || f.Closed != (want != nil) || !slices.Equal(got, want) {
				l.t.Errorf("%s on %s lets pass %v, want %v (filter %t)", d.Stamp.Address, d.Host, got, want, ok)
			}
		}
	}
	for _, left := range truth.UnusedFilters {
		if host, _, _ := strings.Cut(left, " "); !l.fenced(host) {
			l.t.Errorf("network filters are left: %s", left)
		}
	}
}

func portsOf(f hypervisor.Filter) []int {
	var ports []int
	for _, r := range f.Rules {
		if !r.IPv6 && !r.Out {
			ports = append(ports, r.FirstPort)
		}
	}
	return ports
}

// TestRulesReachAHostThatWasAway: the rules changed while it didn't answer; the next plan brings them.
func TestRulesReachAHostThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.secure(80)
		l.apply()
		l.world.SetCondition("kvm1", sim.Cut)
		l.secure(443)
		l.apply()
		l.world.SetCondition("kvm1", sim.Up)
		if p := l.plan(); len(p.Operations) != 2 || p.Summary.Interrupt > 0 {
			t.Errorf("when it is back: %+v", p.Changes)
		}
		l.apply()
		l.checkConverged()
		l.checkFilters()
	})
}
