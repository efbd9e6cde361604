package spec_test

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestCheckInboundAddress(t *testing.T) {
	for valid, addresses := range map[bool][]string{
		true: {"kvm1", "kvm-1.example.org.", "10.0.0.1", "fd00::1"},
		false: {
			"", "kvm1:49152", "tcp://kvm1", "[fd00::1]", "10.0.0.0/24", "10.0.0.256", "0.0.0.0", "::", "127.0.0.1",
			"localhost", "fe80::1%eth0", "-kvm1", "a b", "kvm1\n",
		},
	} {
		for _, address := range addresses {
			if err := spec.CheckInboundAddress(address); (err == nil) != valid {
				t.Errorf("%q: %v", address, err)
			}
		}
	}
}
