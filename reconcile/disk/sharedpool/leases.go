package sharedpool

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// maxAge is how long a finding about a host holds. A check of its leases starts a guest, so it isn't made for each disk.
const maxAge = 10 * time.Minute

type establishedLease struct {
	id, boot string
	at       time.Time
}

// checkLease returns the identifier of a host's lease in dir, or what keeps the host from having one.
func (g *Guard) checkLease(ctx context.Context, block *spec.Host, conn hypervisor.Host, dir string) (string, error) {
	leases, ok := hypervisor.As[hypervisor.Leases](conn)
	if !ok || dir == "" {
		return "", errors.New("the spec has no fencing block with leases")
	}
	where := place{block.URI, dir}
	unlock, err := g.lock(ctx, where)
	if err != nil {
		return "", err
	}
	defer unlock()
	boot, err := bootOf(ctx, conn)
	if err != nil {
		return "", err
	}
	known, _ := g.leases.Load(where)
	if lease, ok := known.(establishedLease); ok && lease.boot == boot && time.Since(lease.at) < maxAge {
		return lease.id, nil
	}
	g.leases.Delete(where)
	id, err := leases.CheckLease(ctx, dir)
	if err == nil {
		g.leases.Store(where, establishedLease{id, boot, time.Now()})
	}
	return id, err
}
