package spec

import "testing"

func TestSecurityRulesReadBack(t *testing.T) {
	for text, want := range map[string]SecurityRule{
		"egress any":      {Direction: Egress},
		"egress icmp/3/0": {Direction: Egress, Protocol: "icmp", ICMP: "3/0"},
		`egress 112 group security_group.a["x y"]`: {Direction: Egress, Protocol: "112",
			Group: `security_group.a["x y"]`},
		"ingress icmp": {Direction: Ingress, Protocol: "icmp"},
		"ingress tcp/443 10.0.0.0/8": {Direction: Ingress, Protocol: "tcp", FirstPort: 443, LastPort: 443,
			CIDR: "10.0.0.0/8"},
		"ingress udp/8000-8099 fd00::/8": {Direction: Ingress, Protocol: "udp", FirstPort: 8000, LastPort: 8099,
			CIDR: "fd00::/8"},
	} {
		if got := want.String(); got != text {
			t.Errorf("%+v is written %q, want %q", want, got, text)
		}
		if got, err := ParseSecurityRule(text); err != nil || got != want {
			t.Errorf("%q is read as %+v (%v), want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "ingress", "in tcp/80", "ingress tpc", "ingress tcp/0", "ingress tcp/9-8", "ingress icmp/255",
		"ingress icmp/8x", "ingress 6", "ingress 256", "ingress 112/1",
		"ingress tcp/80 10.0.0.0", "ingress tcp/80 10.0.0.0/8 x",
	} {
		if r, err := ParseSecurityRule(text); err == nil {
			t.Errorf("%q is read as %+v", text, r)
		}
	}
}
