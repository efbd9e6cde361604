package libvirt

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// errHeld means that libvirt could not report a domain's job, because another call holds the domain's lock.
var errHeld = errors.New("the domain is held")

// pendingJobQueries tracks the unanswered job queries of each domain. libvirt needs the domain's lock to answer one,
// and waits up to 30 s for it. It serves only five requests per connection at a time, so queries piling up for one
// domain would block all other calls.
type pendingJobQueries struct {
	mu    sync.Mutex
	since map[golibvirt.UUID]time.Time // when the oldest query was sent
	open  map[golibvirt.UUID]int

	// mayWait is set while the last statistics lack the figures of some QEMU, which may hang.
	mayWait atomic.Bool
}

// begin registers a query. It returns false instead if an earlier query has been pending for longer than timeout.
func (q *pendingJobQueries) begin(id golibvirt.UUID, timeout time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open[id] > 0 && time.Since(q.since[id]) >= timeout {
		return false
	}
	if q.open == nil {
		q.since, q.open = map[golibvirt.UUID]time.Time{}, map[golibvirt.UUID]int{}
	}
	q.open[id]++
	if q.open[id] == 1 {
		q.since[id] = time.Now()
	}
	return true
}

func (q *pendingJobQueries) end(id golibvirt.UUID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open[id]--
	if q.open[id] == 0 {
		delete(q.open, id)
		delete(q.since, id)
	}
}

// tryReadJob is readJob with a short timeout, so that one locked domain doesn't make its whole host appear dead. It
// returns errHeld if the domain is locked.
func (h *host) tryReadJob(ctx context.Context, dom golibvirt.Domain) (domainJob, error) {
	found, err := queryWithin(ctx, h, h.opts.JobTimeout, func(rpc *golibvirt.Libvirt) (domainJob, error) {
		if !h.jobQueries.begin(dom.UUID, h.opts.JobTimeout) {
			return domainJob{}, errHeld
		}
		defer h.jobQueries.end(dom.UUID)
		return readJobStats(rpc, dom)
	})
	var lost *lostError
	switch {
	case errors.Is(err, errHeld), hasErrorCode(err, golibvirt.ErrOperationTimeout):
		return domainJob{}, errHeld
	case errors.As(err, &lost) && hypervisor.TimedOut(err) == hypervisor.StageOf(ctx):
		return domainJob{}, errHeld
	}
	return found, err
}

// waitsForQEMU reports whether a domain has no job such as a migration, and is locked only by a call that waits for its
// QEMU. Any request for statistics does that to a QEMU that hangs. Such a domain doesn't count as held, because cutting
// its power works, and is the remedy. It sets the domain's Unanswered.
func (h *host) waitsForQEMU(ctx context.Context, dom golibvirt.Domain, domain *hypervisor.Domain) bool {
	domain.Unanswered, _ = queryWithin(ctx, h, h.opts.JobTimeout, func(rpc *golibvirt.Libvirt) (time.Duration, error) {
		state, _, ms, err := rpc.DomainGetControlInfo(dom, 0)
		if err != nil || state != uint32(golibvirt.DomainControlOccupied) {
			return 0, err
		}
		return time.Duration(max(ms, 1)) * time.Millisecond, nil
	})
	return domain.Unanswered > 0
}
