package hypervisor

// UsualMTU is the MTU of Ethernet, and that of a bridge unless somebody has set another.
const UsualMTU = 1500

// MTUOf returns the MTU of the bridge that a source leads to, or 0 if that is unknown.
func (s NetworkSurvey) MTUOf(source NICSource) int {
	if source.Kind != NetworkLibvirt {
		return s.MTUs[source.Source]
	}
	for _, link := range s.Links {
		if link.Network == source.Source {
			return s.MTUs[link.Device]
		}
	}
	return 0
}

// Suits reports whether a tap with an MTU is at home on the bridge that a source leads to.
//
// A bridge takes the least MTU of its ports unless its own was set, which libvirt doesn't tell, and later taps get the
// bridge's. So a tap with another MTU may change it for the host and all its guests. If the bridge's is unknown, only
// a tap below UsualMTU is taken to do that.
func (s NetworkSurvey) Suits(source NICSource, mtu int) bool {
	if mtu == 0 || source.Kind != NetworkBridge && source.Kind != NetworkOVS && source.Kind != NetworkLibvirt {
		return true
	}
	has := s.MTUOf(source)
	return has == mtu || has == 0 && mtu >= UsualMTU
}
