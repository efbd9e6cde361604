package spec

import "slices"

// The values of NIC.Allow. Each is something that a guest with port security can't send otherwise.
const (
	AllowDHCPServer           = "dhcp_server"
	AllowRouterAdvertisements = "router_advertisements"
	AllowVLANTags             = "vlan_tags"
	AllowNonIP                = "non_ip"
)

// Allowances lists the values of NIC.Allow.
var Allowances = []string{AllowDHCPServer, AllowRouterAdvertisements, AllowVLANTags, AllowNonIP}

// Limits on the filters of one instance. libvirt runs programs for each entry, while other guests wait.
const (
	MaxRules         = 150  // of all its groups, as they are written
	MaxFilterEntries = 2000 // see Instance.FilterEntries
	MaxMemberRules   = 500  // what the rules that name groups expand to
)

// FilterEntries returns the size of an instance's filters: an entry for each address and rule of each filtered NIC.
// perRule is what one more rule adds. With an egress rule by number, hosts repeat rules for each source address.
func (in *Instance) FilterEntries(groups map[Address]*SecurityGroup) (entries, perRule int) {
	rules, repeats := 0, false
	for _, a := range in.SecurityGroups {
		if g := groups[a]; g != nil {
			rules += len(g.Rules)
			repeats = repeats || slices.ContainsFunc(g.Rules,
				func(r SecurityRule) bool { return r.IsNumbered() && r.Direction == Egress })
		}
	}
	for i := range in.NICs {
		if n := &in.NICs[i]; n.PortSecurity != PortSecurityOff {
			more := len(n.ExtraIPs) + len(n.AllowedAddresses)
			entries, perRule = entries+1+more, perRule+1
			if repeats {
				perRule += more
			}
		}
	}
	return entries + rules*perRule, perRule
}

// HasRemoteGroups reports whether a rule names a security group.
func (s *Spec) HasRemoteGroups() bool {
	for i := range s.SecurityGroups {
		for range s.SecurityGroups[i].RemoteGroups {
			return true
		}
	}
	return false
}
