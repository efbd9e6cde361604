package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// In a fleet of up to maxAllPairs hosts, migration is checked between all pairs. In a larger one each host is checked
// only against its next few neighbours.
const (
	maxAllPairs = 12
	neighbours  = 3
)

// migrationPairs returns the sources and destinations to check, among the hosts that answered and aren't foreign.
func (c *checker) migrationPairs() [][2]*spec.Host {
	var up []*spec.Host
	for i := range c.Spec.Hosts {
		if _, ok := c.infos[c.Spec.Hosts[i].Address]; ok && !c.isForeign(&c.Spec.Hosts[i]) {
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

// checkMigrations checks the pairs. Each check starts a QEMU process on both hosts, so a source has one at a time.
func (c *checker) checkMigrations(ctx context.Context) []planner.Check {
	pairs := c.migrationPairs()
	checks := make([]planner.Check, len(pairs))
	loop.Parallel(len(pairs), c.Parallel, func(first int) {
		from := pairs[first][0]
		if first > 0 && pairs[first-1][0] == from {
			return
		}
		for i := first; i < len(pairs) && pairs[i][0] == from; i++ {
			checks[i] = c.checkMigration(ctx, from, pairs[i][1])
		}
	})
	return checks
}

// checkMigration checks that one host can log in to another and send it a guest, with the settings of the spec.
func (c *checker) checkMigration(ctx context.Context, from, to *spec.Host) planner.Check {
	uri := cmp.Or(to.PeerURI, to.URI)
	p := planner.Check{Host: from.Address, Peer: to.Address, Name: "migration", Status: planner.CheckWarning}
	h, err := c.hosts.Connect(ctx, from)
	if err == nil {
		defer hypervisor.ShowWait(h, hypervisor.Reading)()
		h = timed.Wrap(h, timed.Limits{})
		err = h.CheckPeer(ctx, uri)
	}
	if err != nil {
		p.Detail, p.Fix = err.Error(), loginFix(from, to, uri)
		return c.unlessUnanswered(err, p)
	}
	req := hostwork.RouteRequest(&c.Spec.Migration, from, to)
	route, err := h.FindRoute(ctx, req)
	switch failure, proven := errors.AsType[*hypervisor.RouteError](err); {
	case proven && failure.IsAboutTLS():
		return c.checkCertificates(ctx, p, h, from, to, failure)
	case proven:
		p.Detail, p.Fix = failure.Error(), c.routeFix(from, to, failure)
	case err != nil:
		p.Detail = "the login works, but the data connection is untested: " + err.Error()
	case route.NoPostCopy && req.Encrypted:
		p.Detail = describeRoute(uri, route) + "; that rules out post-copy, so a guest is paused at the timeout"
		p.Fix = `write on_timeout = "pause" in the migration block, ` + plainFix
	case route.NoPostCopy:
		p.Detail = describeRoute(uri, route) + "; no post-copy, so a guest is paused at the timeout"
		p.Fix = "on " + to.Name + ": echo vm.unprivileged_userfaultfd=1 > /etc/sysctl.d/60-post-copy.conf && " +
			"sysctl -p /etc/sysctl.d/60-post-copy.conf"
	default:
		p.Status, p.Detail = planner.CheckOK, describeRoute(uri, route)
	}
	return p
}

func describeRoute(uri string, route hypervisor.Route) string {
	text := uri + ", unencrypted data to " + route.Via
	if route.Encrypted {
		text = uri + ", encrypted data to " + route.Via
	}
	if route.Bypassed != "" {
		text += " (" + route.Bypassed + " doesn't work)"
	}
	return text
}

// loginFix returns the advice for a host that can't log in to another at uri.
func loginFix(from, to *spec.Host, uri string) string {
	edit := "set peer_uri of " + to.Name + " if other hosts reach it by another URI"
	if to.PeerURI != "" {
		edit = "correct peer_uri of " + to.Name
	}
	return fmt.Sprintf("let root on %s log in to %s, or %s, until this works as root on %[1]s:\nvirsh -c %[4]s version",
		from.Name, to.Name, edit, advise.Quote(uri))
}

// routeFix returns the advice for a route that doesn't reach the destination.
func (c *checker) routeFix(from, to *spec.Host, failure *hypervisor.RouteError) string {
	fix := fmt.Sprintf("on %s: %s\n", to.Name,
		c.advice(to).OpenPorts(hypervisor.FirstMigrationPort, hypervisor.LastMigrationPort))
	if _, err := netip.ParseAddr(failure.Via); err != nil {
		fix += fmt.Sprintf("on %s, see that the name resolves: getent hosts %s\n", from.Name, advise.Quote(failure.Via))
	}
	if to.InboundAddress != "" {
		return fmt.Sprintf("see that live_migration_inbound_addr = %q is an address of %s: ip -brief address\n%s",
			to.InboundAddress, to.Name, strings.TrimSuffix(fix, "\n"))
	}
	return fix + fmt.Sprintf("or set live_migration_inbound_addr of %s to an address that other hosts reach",
		to.Address)
}
