package conformance

import (
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// filterWithEveryRule returns a filter with one rule for each protocol and IP family.
func filterWithEveryRule() *hypervisor.Filter {
	f := &hypervisor.Filter{
		Addresses: []string{"10.9.0.5", "fd00::5"}, Closed: true,
		Rules: []hypervisor.FilterRule{{Out: true}, {Out: true, IPv6: true}},
	}
	for _, protocol := range []string{"", "tcp", "udp", "sctp", "icmp", "icmpv6", "esp", "ah"} {
		r := hypervisor.FilterRule{Protocol: protocol, Peer: "10.0.0.0/8"}
		if protocol == "tcp" || protocol == "udp" || protocol == "sctp" {
			r.FirstPort, r.LastPort = 80, 89
		}
		if protocol != "icmpv6" {
			f.Rules = append(f.Rules, r)
		}
		r.IPv6, r.Peer = true, "fd00::/8"
		if protocol != "icmp" {
			f.Rules = append(f.Rules, r)
		}
	}
	return f
}

// testFilters checks that filters are installed with the definition, can change while the guest runs, and must exist at
// the destination before a migration. Checking which traffic passes would need a guest that boots.
func testFilters(t *testing.T, s *suite) {
	if s.Bridge == "" {
		t.Skip("no bridge to plug a NIC into")
	}
	ctx := t.Context()
	nic := hypervisor.NIC{MAC: "02:4e:50:00:00:03", Kind: hypervisor.NetworkBridge, Source: s.Bridge}
	def := s.newDefinition(t)
	def.NICs = []hypervisor.NIC{nic}
	must(t, s.a.DefineDomain(ctx, def))
	must(t, s.a.StartDomain(ctx, def.UUID)) // starts without a filter
	nic.Filter = filterWithEveryRule()
	def.NICs = []hypervisor.NIC{nic}
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "drop the filters of what is there", s.a.DropFilters(ctx, def.UUID), hypervisor.ErrState)

	req := s.migrateRequest(t, def)
	req.SharedStorage = true
	wantErr(t, "migrate to a host without the filters", s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
	s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
	nic.Filter = &hypervisor.Filter{}
	def.NICs = []hypervisor.NIC{nic}
	must(t, s.b.SetFilters(ctx, def.UUID, def.NICs))
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	must(t, s.a.DropFilters(ctx, def.UUID))
	must(t, s.a.DropFilters(ctx, def.UUID))
	back := req
	back.Dest, back.Address = s.Hosts[0], ""
	wantErr(t, "migrate to where the filters were dropped", s.b.Migrate(ctx, def.UUID, back, nil),
		hypervisor.ErrRefused)

	nic.Filter = nil
	must(t, s.b.SetFilters(ctx, def.UUID, []hypervisor.NIC{nic})) // removes the filter
	must(t, s.b.DropFilters(ctx, uuid.NewString()))
}
