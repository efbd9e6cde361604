package lang

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec"
)

func TestSecurityGroupRules(t *testing.T) {
	for _, c := range []struct {
		name, body string
		want       []string
	}{
		{"nothing written", ``, []string{"egress any"}},
		{"each port from each subnet", `ingress {
			protocol = "tcp"
			ports = [80, "8000-8099"]
			cidr_blocks = ["10.0.0.0/8", "fd00::1"]
		}`, []string{
			"egress any", "ingress tcp/80 10.0.0.0/8", "ingress tcp/8000-8099 10.0.0.0/8", "ingress tcp/80 fd00::1/128",
			"ingress tcp/8000-8099 fd00::1/128",
		}},
		{"egress closes the rest", `egress { protocol = "udp" }`, []string{"egress udp"}},
		{"an empty list is nowhere", `egress { cidr_blocks = [] }`, nil},
		{"names and numbers", "egress { protocol = \"vrrp\" }\negress { protocol = 6 }",
			[]string{"egress 112", "egress tcp"}},
		{"ICMP", "egress {\nprotocol = 1\nicmp_type = 0\nicmp_code = 0\n}", []string{"egress icmp/0/0"}},
		{"self", "count = 2\negress {\nself = true\nip_version = 6\n}",
			[]string{"egress any ::/0 group security_group.a[0]"}},
		{"no group is nowhere", "egress { self = false }\negress { security_groups = [] }", nil},
		{"each other", `egress { security_groups = [security_group.a, security_group.b, security_group.c[1]] }
		}
		security_group "b" {
			ingress { security_groups = [security_group.a] }
		}
		security_group "c" {
			count = 2`, []string{
			"egress any group security_group.a", "egress any group security_group.b",
			"egress any group security_group.c[1]",
		}},
		{"dynamic", `dynamic "ingress" {
			for_each = { tcp = 22, udp = 53 }
			content {
				protocol = ingress.key
				ports = [ingress.value]
			}
		}`, []string{"egress any", "ingress tcp/22", "ingress udp/53"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := mustLoad(t, map[string]string{"a.np.hcl": `security_group "a" {` + "\n" + c.body + "\n}\n"}, Options{})
			var got []string
			for _, r := range f.Spec.SecurityGroups[0].Rules {
				got = append(got, r.String())
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestInstanceSecurity(t *testing.T) {
	f := mustLoad(t, map[string]string{"a.np.hcl": `
flavor "a" {
  vcpus = 1
  ram   = 1
}
image "a" { source = "/a" }
network "a" { bridge = "br0" }
security_group "a" { count = 2 }
instance "a" {
  flavor          = flavor.a
  image           = image.a
  security_groups = [security_group.a[1], security_group.a[1]]
  nic {
    network           = network.a
    port_security     = false
    allowed_addresses = ["10.0.0.9"]
  }
}`}, Options{})
	in := f.Spec.Instances[0]
	if diff := cmp.Diff([]spec.Address{"security_group.a[1]"}, in.SecurityGroups); diff != "" {
		t.Error(diff)
	}
	if n := in.NICs[0]; n.PortSecurity != spec.PortSecurityOff || len(n.AllowedAddresses) != 1 {
		t.Errorf("nic: %+v", n)
	}
}
