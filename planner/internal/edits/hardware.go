package edits

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// showHardware adds a line for each host whose block offers other hardware than before.
func showHardware(given *input.Given, out *draft.Draft) {
	for i := range given.Spec.Hosts {
		h := &given.Spec.Hosts[i]
		was := given.Desired.Base.Index.Hosts[h.Address]
		if was != nil && !(was.Hardware.IsZero() && h.Hardware.IsZero()) {
			showRule(out, h.Address, "edited", hardwareSettings(was.Hardware), hardwareSettings(h.Hardware))
		}
	}
}

func hardwareSettings(c hardware.Config) map[string]string {
	var pages, devices []string
	for _, p := range c.ReservedPages {
		pages = append(pages, fmt.Sprintf("%d of %d KiB in node %d", p.Count, p.SizeKiB, p.Cell))
	}
	for _, d := range c.DeviceSpecs {
		devices = append(devices, joinWords(d.Address, describeIDs(d.Vendor, d.Product)))
	}
	return map[string]string{
		"cpu_dedicated_set": c.DedicatedSet.String(), "cpu_shared_set": c.SharedSet.String(),
		"reserved_huge_pages": strings.Join(pages, " + "), "device_spec": strings.Join(devices, " + "),
	}
}

// aliasRules returns a rule for each name of a PCI alias.
func aliasRules(s *spec.Scheduler) (rules []rule) {
	for _, a := range s.PCIAliases {
		text := joinWords(describeIDs(a.Vendor, a.Product), string(a.Type), string(a.Policy))
		r := rule{spec.NewAddress("pci_alias", a.Name), map[string]string{"devices": text}}
		if at := slices.IndexFunc(rules, r.hasSameAddress); at >= 0 {
			rules[at].settings["devices"] += " or " + text
		} else {
			rules = append(rules, r)
		}
	}
	return rules
}

func describeIDs(vendor, product string) string {
	return cmp.Or(vendor, "*") + ":" + cmp.Or(product, "*")
}

func joinWords(words ...string) string {
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}
