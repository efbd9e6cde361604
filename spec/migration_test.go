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

func TestOnlyPlainHostsGetPlainText(t *testing.T) {
	const ssh, tcp, tls = "qemu+ssh://a/system", "qemu+tcp://a/system", "qemu+tls://a/system"
	for _, c := range []struct {
		choice         spec.NativeTLS
		from, to, peer string
		want           bool
	}{
		{"", ssh, ssh, "", true}, {spec.TLSAuto, "qemu:///system", ssh, "", true}, {"", ssh, ssh, tcp, true},
		{"", tcp, ssh, "", false}, {"", ssh, tcp, "", false}, {"", tcp, "qemu:///system", ssh, false},
		{"", tcp, tls, "", true}, {"", tcp, tcp, "qemu://a/system", true},
		{spec.TLSAlways, tcp, tcp, "", true}, {spec.TLSNever, tls, tls, "", false},
	} {
		m := spec.Migration{NativeTLS: c.choice}
		if m.Encrypts(&spec.Host{URI: c.from}, &spec.Host{URI: c.to, PeerURI: c.peer}) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
