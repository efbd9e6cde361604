package site

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

const (
	readInterval = time.Second
	strayTime    = 3 * time.Second // the longest that a host is asked for its strays
	// silenceLimit is how long a host may fail to answer before a shutdown goes on without it.
	silenceLimit = 20 * time.Second
)

// host is one host during a shutdown. It has a goroutine of its own, so that it can't hold up another.
type host struct {
	address spec.Address
	name    string
	last    atomic.Pointer[reading]
}

// reading is the last answer of a host.
type reading struct {
	conn    hypervisor.Host // nil until it has answered
	asked   time.Time
	at      time.Time // of the answer, or when the shutdown began
	domains []hypervisor.Domain
	marked  bool
	err     error // of the last attempt
}

func (r *reading) isSilent() bool { return time.Since(r.at) > silenceLimit }

// watch marks a host's boot and reads its domains until ctx ends.
func (m *Manager) watch(ctx context.Context, h *host) {
	looking, cancel := context.WithTimeout(ctx, strayTime)
	_ = m.env.FreezeStrays(looking, h.address) // The shutdown is more urgent.
	cancel()
	for ctx.Err() == nil {
		st, next, asked := m.state(), *h.last.Load(), time.Now()
		var domains []hypervisor.Domain
		conn, err := m.env.OpenClaimed(ctx, st, h.address)
		if err == nil {
			domains, err = conn.ListDomains(ctx)
		}
		next.err = err
		if err == nil {
			next.marked = next.marked || markBoot(ctx, st, h.address, conn)
			next.conn, next.domains, next.asked, next.at = conn, domains, asked, time.Now()
		}
		h.last.Store(&next)
		_ = loop.Sleep(ctx, readInterval) // The loop condition checks ctx.
	}
}

// markBoot reports whether it has marked a host. It spares one whose reboot a roll is waiting for.
func markBoot(ctx context.Context, st state.State, address spec.Address, conn hypervisor.Boots) bool {
	if st.Roll != nil && st.Roll.StageOf(st.Desired.Index.Hosts[address]) == state.RollEmpty {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, silenceLimit/4)
	defer cancel()
	return conn.MarkBoot(ctx) == nil
}

var errNoAnswer = errors.New("it doesn't answer")

// askAll puts a question to hosts, all at once, and returns the answers of those that gave one in time.
func askAll[T any](
	ctx context.Context, m *Manager, hosts []spec.Address, ask func(hypervisor.Host, context.Context) (T, error),
) map[spec.Address]T {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit/2)
	defer cancel()
	var (
		asking  sync.WaitGroup
		mu      sync.Mutex
		answers = map[spec.Address]T{}
	)
	for _, address := range hosts {
		asking.Go(func() {
			conn, err := m.env.OpenClaimed(ctx, m.state(), address)
			if err != nil {
				return
			}
			if answer, err := ask(conn, ctx); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[address] = answer
			}
		})
	}
	asking.Wait()
	return answers
}
