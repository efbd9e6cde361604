package doctor

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

// checkDuplicateUUIDs reports hosts with the same UUID. They are the same machine, or can't migrate to each other.
func (c *checker) checkDuplicateUUIDs() []planner.Check {
	var checks []planner.Check
	first := map[string]*spec.Host{}
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		uuid := c.infos[s.Address].UUID
		if other := first[uuid]; uuid != "" && other != nil {
			p := newCheck(s, "host uuid", planner.CheckFailed, fmt.Sprintf("the same as %s: %s", other.Name, uuid),
				"set host_uuid in /etc/libvirt/libvirtd.conf")
			p.Peer = other.Address
			checks = append(checks, p)
		} else if uuid != "" {
			first[uuid] = s
		}
	}
	return checks
}

// checkCPUBaselines checks that the kvm hosts of each architecture have a CPU model in common.
func (c *checker) checkCPUBaselines(ctx context.Context) []planner.Check {
	var checks []planner.Check
	cpus := map[string][]string{}
	asked := map[string]*spec.Host{}
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		if info, ok := c.infos[s.Address]; ok && info.CPU != "" {
			cpus[info.Arch] = append(cpus[info.Arch], info.CPU)
			if asked[info.Arch] == nil {
				asked[info.Arch] = s
			}
		}
	}
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		arch := c.infos[s.Address].Arch
		if asked[arch] != s {
			continue
		}
		var h hypervisor.Host
		h, err := c.hosts.Connect(ctx, s)
		if err == nil {
			_, err = operation.Timed(h, operation.Times{}).BaselineCPU(ctx, cpus[arch])
		}
		status, detail, fix := planner.CheckOK, fmt.Sprintf("%d %s hosts have a CPU in common", len(cpus[arch]), arch),
			""
		if err != nil {
			status, detail, fix = planner.CheckWarning, err.Error(),
				"guests of some hosts can't move to others: group them in zones"
		}
		checks = append(checks, newCheck(s, "cpu baseline", status, detail, fix))
	}
	return checks
}
