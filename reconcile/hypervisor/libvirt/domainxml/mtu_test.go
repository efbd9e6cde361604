package domainxml

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestFitMTUs(t *testing.T) {
	const mac = "fa:16:3e:00:00:2a"
	domain := func(name, kind, source string, mtu int) string {
		return fmt.Sprintf(`<domain><name>%s</name><devices><interface type="%s"><mac address="%s"/>`+
			`<source %[2]s="%[4]s"/><mtu size="%d"/></interface></devices></domain>`, name, kind, mac, source, mtu)
	}
	host := hypervisor.NetworkSurvey{
		MTUs:  map[string]int{"br0": 1500, "jumbo": 9000, "virbr0": 1500},
		Links: []hypervisor.Link{{Device: "virbr0", Network: "default"}},
	}
	low, novas := domain("web", "bridge", "br0", 1442), domain("instance-0000002a", "bridge", "br0", 1442)
	block, stated := []hypervisor.NIC{{MAC: mac}}, []hypervisor.NIC{{MAC: mac, MTU: 1442}}
	for name, c := range map[string]struct {
		before, text string
		nics         []hypervisor.NIC
		keeps        bool
	}{
		"arrives with less":          {"", low, block, false},
		"arrives without a block":    {"", low, nil, false},
		"arrives with more":          {"", domain("web", "bridge", "br0", 9000), block, false},
		"arrives with the bridge's":  {"", domain("web", "bridge", "jumbo", 9000), block, true},
		"arrives with its network's": {"", low, stated, true},
		"at a libvirt network":       {"", domain("web", "network", "default", 9000), block, false},
		"less at an unknown bridge":  {"", domain("web", "bridge", "br7", 1442), block, false},
		"more at an unknown bridge":  {"", domain("web", "bridge", "br7", 9000), block, true},
		"stays as it was found":      {low, low, block, true},
		"gets another bridge":        {domain("web", "bridge", "br7", 1442), low, block, false},
		"Nova's on its host":         {novas, novas, block, false},
		"Nova's without a block":     {novas, novas, nil, true},
	} {
		got, err := FitMTUs(c.before, c.text, c.nics, host.Suits)
		if err != nil || strings.Contains(got, "<mtu") != c.keeps || c.keeps && got != c.text {
			t.Errorf("%s: it becomes %s: %v", name, got, err)
		}
	}
}
