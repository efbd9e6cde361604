package wire

// GuestAddress is an IP address that a guest has on one of its instance's NICs, however it was assigned.
type GuestAddress struct {
	IP   string `json:"ip"`
	MAC  string `json:"mac"`
	From string `json:"from"` // source: the guest "agent", libvirt's DHCP "lease", or the host's "arp" table
}
