package sim

import (
	"cmp"
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// FindRoute finds a route to every peer that is up, and has the right certificates.
func (c *conn) FindRoute(ctx context.Context, req hypervisor.RouteRequest) (hypervisor.Route, error) {
	route, err := call(ctx, c, "FindRoute", func(t *txn) (hypervisor.Route, error) {
		peer, err := t.w.reachReceiver(c.host, req.Dest, req.Encrypted)
		if err != nil {
			return hypervisor.Route{}, err
		}
		return hypervisor.Route{
			Via: cmp.Or(req.Address, peer.name), Encrypted: req.Encrypted,
			NoPostCopy: req.PostCopy && (req.Encrypted || peer.refusesPostCopy()),
		}, nil
	})
	route.Address = req.Address
	return route, err
}

// refusesPostCopy reports whether the host was given the capability post_copy = "false".
func (h *host) refusesPostCopy() bool { return h.target.Capabilities["post_copy"] == "false" }
