package hypervisor

// Filter defines the traffic that may pass a NIC.
type Filter struct {
	// Addresses are the source addresses that the guest may use. An IP family without an entry is unrestricted.
	Addresses []string `json:"addresses,omitempty"`
	// Closed blocks all traffic except connections that Rules allow, their replies, and the protocols that the network
	// itself needs. Without it all traffic passes.
	Closed bool         `json:"closed,omitempty"`
	Rules  []FilterRule `json:"rules,omitempty"`
}

// FilterRule allows connections in one direction.
type FilterRule struct {
	Out       bool   `json:"out,omitempty"` // outbound from the guest; otherwise inbound
	IPv6      bool   `json:"ipv6,omitempty"`
	Protocol  string `json:"protocol,omitempty"` // tcp, udp, sctp, icmp, icmpv6, esp, ah; "" is any
	FirstPort int    `json:"first_port,omitempty"`
	LastPort  int    `json:"last_port,omitempty"`
	Peer      string `json:"peer,omitempty"` // subnet of the other side; "" is anywhere
}
