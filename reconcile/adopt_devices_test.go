package reconcile_test

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkAdoptedCards fails unless an adopted guest runs with the MACs and is defined with them, and has no address.
func (l *lab) checkAdoptedCards(def hypervisor.Definition, want ...string) {
	l.t.Helper()
	l.checkConverged()
	d := l.domainOf(def)
	var defined []string
	for _, n := range d.Definition.NICs {
		defined = append(defined, n.MAC)
	}
	for _, macs := range [][]string{d.MACs, defined} {
		if !slices.Equal(slices.Sorted(slices.Values(macs)), slices.Sorted(slices.Values(want))) {
			l.t.Errorf("it runs with %v and is defined with %v, want %v", d.MACs, defined, want)
		}
	}
	if d.Power != hypervisor.PowerRunning || len(d.Disks) != len(def.Disks) {
		l.t.Errorf("it is %v with %v", d.Power, d.Disks)
	}
	for _, n := range l.instanceOf(def).NICs {
		if ips := slices.Collect(n.IPs); len(ips) > 0 {
			l.t.Errorf("%s was assigned %v", n.Name, ips)
		}
	}
}

func TestAdoptedGuestIsRewired(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		first, unnamed := def.NICs[0].MAC, def.NICs[1].MAC
		l.spec.Networks[0].IPv6CIDR = "fd00::/64"
		l.spec.Networks = append(l.spec.Networks,
			spec.Network{Address: "network.back", Name: "back", Bridge: "br1", CIDR: "10.1.0.0/24"})
		l.wantAdopted(def)
		l.apply()
		l.checkAdoptedCards(def, first, unnamed)

		back := spec.NIC{Name: "back", Network: "network.back"}
		l.setNICs(l.spec.Instances[0].NICs[0], back)
		l.apply()
		added := l.instanceOf(def).NICs[1].MAC
		l.checkAdoptedCards(def, first, unnamed, added)

		l.setNICs(back)
		l.apply()
		l.checkAdoptedCards(def, unnamed, added)

		l.secure(22)
		l.apply()
		l.checkAdoptedCards(def, unnamed, added)
		if f := l.domainOf(def).Filters; len(f) != 1 || !f[added].Closed || !slices.Equal(portsOf(f[added]), []int{22}) {
			t.Errorf("only the NIC with a block must be filtered: %+v", f)
		}
	})
}

func TestAdoptedGuestGetsAndLosesAVolume(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		own := l.domainOf(def).Disks
		l.volumes(1024, 0)
		l.apply()
		l.checkConverged()
		l.checkVolumes()
		if d := l.domainOf(def); len(d.Disks) != len(own)+1 {
			t.Errorf("with the volume it has %v", d.Disks)
		}
		l.spec.Instances[0].Attach = nil
		l.apply()
		l.checkVolumes()
		l.checkAdoptedCards(def, def.NICs[0].MAC, def.NICs[1].MAC)
		if d := l.domainOf(def); !slices.Equal(d.Disks, own) || len(d.Definition.Disks) != len(own) {
			t.Errorf("without the volume it has %v and is defined with %+v", d.Disks, d.Definition.Disks)
		}
	})
}

func (l *lab) instanceOf(def hypervisor.Definition) *state.Instance {
	in, _ := l.rec.State().Instances.Get("instance." + def.Name)
	return in
}
