package domainxml

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestIsFilterOfSeesEdits(t *testing.T) {
	nic := hypervisor.NIC{MAC: "52:54:00:00:00:01", Filter: &hypervisor.Filter{
		Closed: true, Rules: []hypervisor.FilterRule{{Protocol: "tcp", FirstPort: 22, LastPort: 22, Peer: "10.0.0.0/8"}},
	}}
	text, err := FilterXML("d", nic)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		old, now string
		same     bool
	}{
		{`"`, `'`, true},
		{`dstportend="22"`, `dstportend="2222"`, false},
		{`srcipmask="8"`, `srcipmask="1"`, false},
		{`"drop"`, `"accept"`, false},
		{`</uuid>`, `</uuid><filterref filter="allow-ipv4"/>`, false},
	} {
		if same, err := IsFilterOf(strings.ReplaceAll(text, c.old, c.now), "d", nic); err != nil || same != c.same {
			t.Errorf("with %s, it is the same: %t, %v", c.now, same, err)
		}
	}
}
