package domainxml_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func TestFilterGolden(t *testing.T) {
	for name, f := range map[string]hypervisor.Filter{
		"filter-any-address": {},
		"filter-open":        {Addresses: []string{"10.0.0.5", "10.0.0.100", "fd00::5"}},
		"filter-closed": {Addresses: []string{"10.0.0.5"}, Closed: true, Rules: []hypervisor.FilterRule{
			{Out: true}, {Out: true, IPv6: true, Protocol: "tcp", FirstPort: 443, LastPort: 443, Peer: "fd00::/8"},
			{Protocol: "tcp", FirstPort: 80, LastPort: 89, Peer: "10.0.0.0/8"}, {Protocol: "icmpv6", IPv6: true},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := domainxml.FilterXML(id, hypervisor.NIC{MAC: "02:4E:50:00:00:01", Filter: &f})
			if err != nil {
				t.Fatal(err)
			}
			golden(t, name+".xml", got)
		})
	}
	wrong := &hypervisor.Filter{Closed: true, Rules: []hypervisor.FilterRule{{Peer: "fd00::/8"}}}
	if _, err := domainxml.FilterXML(id, hypervisor.NIC{Filter: wrong}); err == nil ||
		!strings.Contains(err.Error(), "other family") {
		t.Errorf("a subnet of the other family: %v", err)
	}
}

func TestRefilter(t *testing.T) {
	first, second := "02:4e:50:00:00:01", "02:4e:50:00:00:02"
	f := &hypervisor.Filter{}
	guarded := strings.Replace(unusual, `<source network='default'/>`,
		`<filterref filter='`+domainxml.FilterName(id, second)+`'><parameter name="x" value="y"/></filterref>`, 1)
	for _, c := range []struct {
		name, text string
		nics       []hypervisor.NIC
		want       []string
	}{
		{"new", unusual, []hypervisor.NIC{{MAC: first, Filter: f}, {MAC: second}}, []string{`<interface type='bridge'>
      <mac address='02:4E:50:00:00:01'/>
      <source bridge='br0' portid="1"/>
      <target dev='vnet0'/>
      <boot order='2'/>
    <filterref filter="` + domainxml.FilterName(id, first) + `"/></interface>`}},
		{"as it is", guarded, []hypervisor.NIC{{MAC: first}, {MAC: second, Filter: f}}, nil},
		{"off", guarded, []hypervisor.NIC{{MAC: second}},
			[]string{`<interface type='network'><mac address='02:4e:50:00:00:02'/></interface>`}},
		{"somebody's own stays", strings.ReplaceAll(guarded, "np-"+id, "clean-traffic"),
			[]hypervisor.NIC{{MAC: second}}, nil},
		{"not plugged in yet", unusual, []hypervisor.NIC{{MAC: "02:4e:50:00:00:03", Filter: f}}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := domainxml.Refilter(c.text, id, c.nics)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
