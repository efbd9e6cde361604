package specdiff

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func specOf(instances int, network string) *spec.Spec {
	s := &spec.Spec{Networks: []spec.Network{{Address: spec.NewAddress("network", network), Name: network}}}
	for i := range instances {
		s.Instances = append(s.Instances, spec.Instance{
			Address: spec.Address(fmt.Sprintf("instance.web[%d]", i)), Metadata: map[string]string{"role": "web"},
			NICs: []spec.NIC{{Name: "nic0", Network: s.Networks[0].Address}},
		})
	}
	return s
}

func TestRenameFollowsReferencesInACopy(t *testing.T) {
	was, is := specOf(2, "lan"), specOf(2, "office")
	moves := map[spec.Address]spec.Address{"network.lan": "network.office"}
	if left := Compare(Rename(was, is, moves), is); left != nil {
		t.Errorf("these still differ: %v", left)
	}
	if edited := Compare(was, specOf(2, "lan")); edited != nil {
		t.Errorf("the original has changed: %v", edited)
	}
}

func BenchmarkCompare(b *testing.B) {
	for name, network := range map[string]string{"equal": "lan", "edited": "office"} {
		was, is := specOf(10_000, "lan"), specOf(10_000, network)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				for _, block := range Compare(was, is) {
					block.Edits()
				}
			}
		})
	}
}
