package reconcile_test

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkAdoptedCards fails unless an adopted guest runs with the MACs and is defined with them, and has no address.
func (f *fleet) checkAdoptedCards(def hypervisor.Definition, want ...string) {
	f.t.Helper()
	f.checkConverged()
	d := f.domainOf(def)
	var defined []string
	for _, n := range d.Definition.NICs {
		defined = append(defined, n.MAC)
	}
	for _, macs := range [][]string{d.MACs, defined} {
		if !slices.Equal(slices.Sorted(slices.Values(macs)), slices.Sorted(slices.Values(want))) {
			f.t.Errorf("it runs with %v and is defined with %v, want %v", d.MACs, defined, want)
		}
	}
	if d.Power != hypervisor.PowerRunning || len(d.Disks) != len(def.Disks) {
		f.t.Errorf("it is %v with %v", d.Power, d.Disks)
	}
	for _, n := range f.instanceOf(def).NICs {
		if ips := slices.Collect(n.IPs); len(ips) > 0 {
			f.t.Errorf("%s was assigned %v", n.Name, ips)
		}
	}
}

func TestAdoptedGuestIsRewired(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		first, unnamed := def.NICs[0].MAC, def.NICs[1].MAC
		f.spec.Networks[0].IPv6CIDR = "fd00::/64"
		f.spec.Networks = append(f.spec.Networks,
			spec.Network{Address: "network.back", Name: "back", Bridge: "br1", CIDR: "10.1.0.0/24"})
		f.wantAdopted(def)
		f.apply()
		f.checkAdoptedCards(def, first, unnamed)

		back := spec.NIC{Name: "back", Network: "network.back"}
		f.setNICs(f.spec.Instances[0].NICs[0], back)
		f.apply()
		added := f.instanceOf(def).NICs[1].MAC
		f.checkAdoptedCards(def, first, unnamed, added)

		f.setNICs(back)
		f.apply()
		f.checkAdoptedCards(def, unnamed, added)

		f.secure(22)
		f.apply()
		f.checkAdoptedCards(def, unnamed, added)
		if filter := f.domainOf(def).Filters; len(filter) != 1 || !filter[added].Closed || !slices.Equal(portsOf(filter[added]), []int{22}) {
			t.Errorf("only the NIC with a block must be filtered: %+v", filter)
		}
	})
}

func TestAdoptedGuestGetsAndLosesAVolume(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		own := f.domainOf(def).Disks
		f.volumes(1024, 0)
		f.apply()
		f.checkConverged()
		f.checkVolumes()
		if d := f.domainOf(def); len(d.Disks) != len(own)+1 {
			t.Errorf("with the volume it has %v", d.Disks)
		}
		f.spec.Instances[0].Attach = nil
		f.apply()
		f.checkVolumes()
		f.checkAdoptedCards(def, def.NICs[0].MAC, def.NICs[1].MAC)
		if d := f.domainOf(def); !slices.Equal(d.Disks, own) || len(d.Definition.Disks) != len(own) {
			t.Errorf("without the volume it has %v and is defined with %+v", d.Disks, d.Definition.Disks)
		}
	})
}
