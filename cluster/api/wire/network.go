package wire

// Network is a network of the applied spec.
type Network struct {
	Address    string `json:"address"`
	Name       string `json:"name"`
	Kind       string `json:"kind" enum:"bridge,physical_network,libvirt_network,macvtap" doc:"how hosts connect to it"`
	Device     string `json:"device" doc:"the value of the attribute that kind names"`
	VLAN       int    `json:"vlan,omitempty" doc:"its segmentation_id"`
	CIDR       string `json:"cidr,omitempty"`
	Gateway    string `json:"gateway,omitempty"`
	IPv6CIDR   string `json:"ipv6_cidr,omitempty"`
	Instances  int    `json:"instances" doc:"those with a NIC in it; only the selected stack's count"`
	Assigned   int    `json:"assigned" doc:"the addresses in cidr that those instances have"`
	Assignable int64  `json:"assignable,omitempty" doc:"the size of its IPv4 allocation_pool, or else of its cidr"`
}

// Networks is the response to GET /v1/networks.
type Networks struct {
	Networks []Network `json:"networks"`
	Total    int       `json:"total" doc:"number of matches on all pages"`
	Next     string    `json:"next,omitempty" doc:"send it as next= to get the following page; absent on the last"`
}
