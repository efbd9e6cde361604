package stack

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Conflict is a reason why a part can't be approved.
type Conflict struct {
	Address spec.Address
	Source  spec.Source
	Summary string
	Advice  string
}

// conflicts collects conflicts.
type conflicts []Conflict

func (c *conflicts) add(a spec.Address, at spec.Source, advice, format string, args ...any) {
	*c = append(*c, Conflict{Address: a, Source: at, Summary: fmt.Sprintf(format, args...), Advice: advice})
}

// CheckPart returns the conflicts within a part, regardless of other stacks. The language reports these mistakes too,
// but a spec may come from any client of the API.
func CheckPart(part *spec.Spec) []Conflict {
	var c conflicts
	tenant := part.TenantName()
	if part.Tenant {
		if err := spec.CheckTenantName(part.Stack); err != nil {
			c.add("", spec.Source{}, "", "%v", err)
			return c
		}
		c.checkTenant(part)
	}
	for a := range addresses(part) {
		if a.Tenant() != tenant {
			c.add("", spec.Source{}, "A spec has the blocks of one stack. Those of a tenant have its name as a prefix.",
				"%s is not an address of stack %s", a, part.Stack)
			break
		}
	}
	return c
}

// checkTenant refuses what only the host stack may have.
func (c *conflicts) checkTenant(part *spec.Spec) {
	const advice = "Put them into the folder that has the hosts."
	if len(part.Zones)+len(part.Hosts)+len(part.Aggregates)+len(part.Pools)+len(part.Quotas) > 0 {
		c.add("", spec.Source{}, advice, "stack %s can't have zones, hosts, aggregates, pools or quotas", part.Stack)
	}
	if len(part.Buckets)+len(part.BackupKeys) > 0 { // The servers would connect to an address of its choice.
		c.add("", spec.Source{}, advice, "stack %s can't have bucket or backup_key blocks", part.Stack)
	}
	for _, image := range part.Files() {
		if !spec.IsURL(image.Location) && !image.IsUpload() {
			c.add(image.Address, image.Source, "Write an http(s) URL, or use an image that the host stack shares.",
				"%s can't be read from the servers' own disks", image.Address)
		}
	}
	for i := range part.Networks {
		// Any bridge would include those for management and storage.
		if n := &part.Networks[i]; n.Bridge != "" || n.LibvirtNetwork != "" {
			c.add(n.Address, n.Source, "Write physical_network, with a name from the hosts' bridge_mappings.",
				"%s can't name a bridge or libvirt network: only the host stack can", n.Address)
		} else if n.Macvtap != "" {
			c.add(n.Address, n.Source, "Write physical_network, with a name from the hosts' bridge_mappings.",
				"%s can't name a device of the hosts: only the host stack can", n.Address)
		} else if n.OpenVSwitch {
			c.add(n.Address, n.Source, "A port without a tag is a trunk there. Use a physical network on a Linux bridge.",
				"%s can't be on Open vSwitch: only the host stack's networks can", n.Address)
		} else if n.SegmentationID != 0 && n.MTU != 0 { // A Linux bridge takes the lowest MTU of its ports.
			c.add(n.Address, n.Source, "Remove mtu.", "%s can't set the MTU of a bridge that stacks share", n.Address)
		}
	}
	for _, r := range part.Removed {
		if !r.Destroy {
			c.add(r.From, r.Source, "It would go on using the fleet's hosts. Write destroy = true, or put it back.",
				"%s can't be forgotten", r.From)
		}
	}
	for i := range part.Instances {
		c.checkSpoofing(&part.Instances[i])
		c.checkTags(&part.Instances[i])
		if in := &part.Instances[i]; len(in.XMLPatch) > 0 {
			c.add(in.Address, in.Source, "It could give a guest any file or device of its host.",
				"%s can't have an xml_patch: only the host stack can", in.Address)
		} else if len(in.Devices) > 0 {
			c.add(in.Address, in.Source, "It could give a guest any disk or folder of its host.",
				"%s can't have a device block: only the host stack can", in.Address)
		}
	}
}

// checkSpoofing keeps a tenant's guest from sending with others' addresses on their network, as Neutron's policy does.
func (c *conflicts) checkSpoofing(in *spec.Instance) {
	at := slices.IndexFunc(in.NICs, func(n spec.NIC) bool {
		return n.Network.Tenant() != in.Address.Tenant() &&
			(n.PortSecurity == spec.PortSecurityOff || len(n.AllowedAddresses) > 0)
	})
	if at >= 0 {
		c.add(in.Address, in.Source, "Remove port_security and allowed_addresses, or use a network of this stack.",
			"%s can't use other addresses than its own on %s, which is another stack's",
			in.Address, in.NICs[at].Network)
	}
}

// checkTags keeps a tenant's guest out of the other VLANs that a bridge carries, whoever has the network.
func (c *conflicts) checkTags(in *spec.Instance) {
	for _, n := range in.NICs {
		if n.VLAN != 0 {
			c.add(in.Address, in.Source, "Remove vlan, and use a network with a segmentation_id.",
				"%s can't choose a VLAN on %s: only the host stack can", in.Address, n.Network)
			return
		}
	}
}
