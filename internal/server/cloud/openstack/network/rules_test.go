package network_test

import (
	"testing"

	"github.com/novaplan/novaplan/internal/server/cloud/openstack/network"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// FuzzRule checks that the record can read back every rule that a client gets accepted.
func FuzzRule(f *testing.F) {
	f.Add("IPv4", "6", "10.1.2.3/8", int32(80), int32(89))
	f.Add("IPv6", "icmp", "2001:DB8::1", int32(0), int32(0))
	f.Add("ipv6", "", "fe80::1%a b", int32(0), int32(0))
	f.Add("", "udp", "", int32(1), int32(65536))
	f.Fuzz(func(t *testing.T, ethertype, protocol, subnet string, first, last int32) {
		n := network.NewRule{
			Group: "g", Direction: "ingress", Ethertype: ethertype, Protocol: rest.Text(protocol), Subnet: subnet,
		}
		if first != 0 {
			n.First, n.Last = new(rest.Int(first)), new(rest.Int(last))
		}
		rule, err := n.Parse()
		if err != nil {
			return
		}
		if again, err := spec.ParseSecurityRule(rule.String()); err != nil || again != rule.SecurityRule {
			t.Errorf("%+v reads back as %+v: %v", rule, again, err)
		}
	})
}
