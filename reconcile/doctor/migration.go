package doctor

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// In a fleet of up to maxAllPairs hosts, migration is checked between all pairs. In a larger one each host is checked
// only against its next few neighbours.
const (
	maxAllPairs = 12
	neighbours  = 3
)

// migrationPairs returns the sources and destinations to check, among the hosts that answered.
func (c *checker) migrationPairs() [][2]*spec.Host {
	var up []*spec.Host
	for i := range c.Spec.Hosts {
		if _, ok := c.infos[c.Spec.Hosts[i].Address]; ok {
			up = append(up, &c.Spec.Hosts[i])
		}
	}
	reach := len(up) - 1
	if len(up) > maxAllPairs {
		reach = neighbours
	}
	var pairs [][2]*spec.Host
	for i := range up {
		for k := 1; k <= reach; k++ {
			pairs = append(pairs, [2]*spec.Host{up[i], up[(i+k)%len(up)]})
		}
	}
	return pairs
}

// checkMigration checks that one host can connect and log in to another, as a migration requires.
func (c *checker) checkMigration(ctx context.Context, from, to *spec.Host) planner.Check {
	uri := to.PeerURI
	if uri == "" {
		uri = to.URI
	}
	p := planner.Check{Host: from.Address, Peer: to.Address, Name: "migration", Status: planner.CheckOK, Detail: uri}
	h, err := c.hosts.Connect(ctx, from)
	if err == nil {
		err = operation.Timed(h, operation.Times{Call: 2 * c.Timeout}).CheckPeer(ctx, uri)
	}
	if err != nil {
		p.Status, p.Detail = planner.CheckWarning, err.Error()
		p.Fix = fmt.Sprintf("on %s: virsh -c %s version; set peer_uri where it differs from uri", from.Name, uri)
	}
	return p
}
