package firstspec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// networkNames returns the networks that the machines' cards are on, sorted and each once.
func (all Appliances) networkNames() (names []string) {
	for _, a := range all.Machines {
		for _, c := range a.Cards {
			names = append(names, c.Network)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// networksCalled returns the network of a name, or else those of which the name is an alias.
func (all Appliances) networksCalled(name string) (names []string) {
	if slices.Contains(all.networkNames(), name) {
		return []string{name}
	}
	for _, a := range all.Machines {
		for _, c := range a.Cards {
			if c.Alias == name && name != "" {
				names = append(names, c.Network)
			}
		}
	}
	return names
}

// mapNetworks returns the blocks that the user has chosen, by the names that the machines know.
func (w *writer) mapNetworks(appliances Appliances) (map[string]spec.Network, error) {
	known := appliances.networkNames()
	var blocks []string
	for _, n := range w.spec.Networks {
		blocks = append(blocks, string(n.Address))
	}
	chosen := map[string]spec.Network{}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(appliances.Networks)) {
		block := appliances.Networks[name]
		at := slices.IndexFunc(w.spec.Networks, func(n spec.Network) bool {
			return string(n.Address) == block || string(n.Address) == "network."+block || n.Name == block
		})
		switch {
		case len(appliances.networksCalled(name)) == 0:
			problems = append(problems, fmt.Errorf("-network: no card is on %q; the cards are on %.80q", name, known))
		case at < 0:
			problems = append(problems, fmt.Errorf("-network: there is no network %q; the folder has %s",
				block, cmp.Or(list(blocks), "none")))
		default:
			for _, network := range appliances.networksCalled(name) {
				if _, isNamed := appliances.Networks[network]; !isNamed || network == name {
					chosen[network] = w.spec.Networks[at]
				}
			}
		}
	}
	return chosen, errors.Join(problems...)
}

var vlanInName = lazy.Regexp(`(?i)vlan[-_ .]?0*(\d{1,4})\b`)

// vlanOf returns the VLAN that a name mentions, or 0. Exports state the VLAN of a port group nowhere else.
func vlanOf(name string) (vlan int) {
	if m := vlanInName().FindStringSubmatch(strings.ReplaceAll(name, "_", "-")); m != nil {
		vlan, _ = strconv.Atoi(m[1]) // These are four digits.
	}
	return vlan
}

// findNetwork returns the only block whose name fits, or else the only one whose VLAN does.
func (w *writer) findNetwork(name string) (spec.Network, bool) {
	hasName := func(n spec.Network) bool {
		return slices.ContainsFunc([]string{n.Name, n.Address.Label(), n.Bridge, n.LibvirtNetwork}, func(s string) bool {
			return s != "" && (strings.EqualFold(s, name) || slug(s, "a") == slug(name, "b"))
		})
	}
	hasVLAN := func(n spec.Network) bool {
		return vlanOf(name) > 0 && vlanOf(name) == cmp.Or(n.SegmentationID, vlanOf(n.Name), vlanOf(n.Bridge))
	}
	for _, fits := range []func(spec.Network) bool{hasName, hasVLAN} {
		if i := slices.IndexFunc(w.spec.Networks, fits); i >= 0 && !slices.ContainsFunc(w.spec.Networks[i+1:], fits) {
			return w.spec.Networks[i], true
		}
	}
	return spec.Network{}, false
}

// networkOf returns the block for a card, and drafts one if none fits. It adds drafts to chosen, and not to the spec.
func (im *importer) networkOf(c foreign.Card, chosen map[string]spec.Network) spec.Network {
	if n, found := chosen[c.Network]; found {
		return n
	}
	// Networks that were apart, such as a LAN and a DMZ, must not be joined. Of two names that fit one block, only the
	// block's own gets it.
	if n, found := im.findNetwork(c.Network); found {
		fitsToo := func(name string) bool {
			other, _ := im.findNetwork(name)
			return name != c.Network && other.Address == n.Address
		}
		if c.Network == n.Name || !slices.ContainsFunc(im.cardNetworks, fitsToo) {
			return n
		}
	}
	if len(im.spec.Networks) == 1 && len(im.cardNetworks) == 1 {
		im.notef("Its network %.80q becomes %s, because the folder has no other.",
			c.Network, im.spec.Networks[0].Address)
		return im.spec.Networks[0]
	}
	n := spec.Network{Address: im.labels.take("network", c.Network)}
	chosen[c.Network] = n
	if im.spec.Simulated() {
		im.networks.linef(`%s bridge = "br0" }%s`, header(n.Address), remark(fmt.Sprintf("for %.80q", c.Network)))
		return n
	}
	im.Unfinished = append(im.Unfinished, n.Address)
	im.networks.comment(fmt.Sprintf("Complete this block: name the hosts' bridge that leads to %.80q. "+
		"Without a cidr, guests keep their addresses.", c.Network))
	im.networks.linef("%s\n# bridge = \"br0\"\n}\n", header(n.Address))
	return n
}

func (im *importer) writeCards(chosen map[string]spec.Network) {
	var slots []int64
	for i, c := range im.Cards {
		card, n := fmt.Sprintf("Card %d", i+1), im.networkOf(c, chosen)
		im.body.linef("nic {\nnetwork = %s", hcltext.Reference(n.Address))
		if im.fit.Models[i] != im.fit.Models[0] {
			im.body.linef("model = %s", quote(im.fit.Models[i]))
		}
		im.writeMAC(c, card)
		if !im.Windows && im.writeSlot(c, card, slots) {
			slots = append(slots, c.Slot)
		}
		if n.CIDR != "" && !im.WantsCloudInit {
			im.keepAddress(n)
		}
		im.body.linef("}")
		if c.Disconnected {
			im.notef("%s was not connected, and now is. Remove its nic block if it must stay so.", card)
		}
	}
	if im.Windows && len(im.Cards) > 0 {
		im.notef("Windows may take its cards for new ones, and then needs its static addresses entered again.")
	}
}

func (im *importer) writeMAC(c foreign.Card, card string) {
	other := slices.IndexFunc(im.spec.Instances, func(in spec.Instance) bool { return hasMAC(&in, c.MAC) })
	switch {
	case c.MAC == "" && im.WantsCloudInit:
	case c.MAC == "":
		im.notef("%s gets a new MAC, because none is stated. If the guest's settings or your DHCP server know "+
			"the old one, write that as mac.", card)
	case other >= 0:
		im.notef("%s gets a new MAC, because %s has %s already.", card, im.spec.Instances[other].Address, c.MAC)
	default:
		im.instance.NICs = append(im.instance.NICs, spec.NIC{MAC: c.MAC})
		im.body.linef("mac = %s", quote(c.MAC))
	}
}

// writeSlot keeps the name that Linux has for a card, and reports whether it could.
func (im *importer) writeSlot(c foreign.Card, card string, taken []int64) bool {
	switch {
	case im.WantsCloudInit:
		return false
	case c.Slot == 0 || slices.Contains(taken, c.Slot) || im.lacks.AllLack(compat.NICSlot),
		im.fit.Bus == "ide": // Only q35 has numbered slots.
		im.notef("%s may get another name in the guest, so settings for the old name may match nothing.", card)
		return false
	case c.SlotIsGuessed:
		im.notef("%s states no slot, so it gets VMware's usual one, and Linux calls it ens%d. "+
			"Correct slot if the guest knew another name.", card, c.Slot)
	}
	im.body.linef("slot = %d%s", c.Slot, remark(fmt.Sprintf("ens%d", c.Slot)))
	return true
}

// keepAddress lets a guest use its own address on a network whose filter would pass only one that novaplan assigns.
func (im *importer) keepAddress(n spec.Network) {
	im.warnf("%s keeps its own address, which novaplan doesn't know and may give to another guest on %s. Its nic is "+
		"unfiltered until you replace port_security = false by that address as fixed_ip.",
		im.instance.Address, n.Address)
	im.body.linef("port_security = false")
}
