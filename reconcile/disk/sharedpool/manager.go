package sharedpool

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

const (
	// lookTimeout limits the look at a manager, so that time remains to go on without it.
	lookTimeout = 10 * time.Second
	// commitTimeout limits the recording of an answer, which goes on after the caller's context has ended.
	commitTimeout = 10 * time.Second
)

// manager is a host as it answered just now. Its Boot is empty if it didn't.
type manager struct {
	state.PoolManager
	conn hypervisor.Host
}

// change makes one call on the pool's manager. Without a usable one, the caller's host takes over if that is safe.
func (g *Guard) change(
	ctx context.Context, caller *spec.Host, pool hypervisor.Pool, call func(context.Context, hypervisor.Storage) error,
) error {
	m, err := g.begin(ctx, caller, pool)
	if err != nil {
		return err
	}
	err = call(hypervisor.WithinBoot(ctx, m.Boot), m.conn)
	if !errors.Is(err, hypervisor.ErrUnknown) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
		defer cancel()
		// If this fails, the change stays unanswered in the record, which is safe.
		_ = g.commit(ctx, &state.ChangePool{Path: pool.Path, Turn: m.Turn, Answered: true})
	}
	return err
}

// begin chooses the host for a change, and commits that the change is under way there.
func (g *Guard) begin(ctx context.Context, caller *spec.Host, pool hypervisor.Pool) (m manager, err error) {
	unlock, err := g.lock(ctx, place{path: pool.Path})
	if err != nil {
		return m, err
	}
	defer unlock()
	was := g.Record.State().ManagerOf(pool.Path)
	command := &state.ChangePool{Path: pool.Path, Turn: was.Turn, Epoch: g.Record.Term()}
	block := caller
	if was.Host != "" {
		block, err = g.Block(was.Host)
	}
	if err == nil {
		m, err = g.look(ctx, block, pool)
	}
	if err == nil && m.Boot == was.Boot && m.Machine == was.Machine {
		m.Turn = was.Turn
		return m, g.commit(ctx, command)
	}
	if st := g.Record.State(); st.ManagerOf(pool.Path).Unanswered > 0 {
		command.Evidence = proveEnded(st, was, m)
		if command.Evidence == "" {
			return m, blocked(st, pool, was, err)
		}
	}
	if err != nil && (block == nil || block.Address != caller.Address) {
		m, err = g.look(ctx, caller, pool)
	}
	if err != nil {
		return m, err
	}
	m.Turn, command.Next = was.Turn+1, &state.PoolManager{Host: m.Host, Machine: m.Machine, Boot: m.Boot}
	return m, g.commit(ctx, command)
}

// look identifies a host, and fails unless the pool may be changed through it.
func (g *Guard) look(ctx context.Context, block *spec.Host, pool hypervisor.Pool) (m manager, err error) {
	m.conn, err = g.Connect(ctx, block)
	if err != nil {
		return m, err
	}
	st, limit := g.Record.State(), lookTimeout
	isFenced := st.ModeOf(block) == spec.ModeFenced
	if !isFenced {
		limit = hypervisor.Allow(m.conn, limit)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	info, err := m.conn.HostInfo(hypervisor.WithMaxAge(ctx, time.Hour))
	if err != nil {
		return m, err
	}
	m.Host, m.Machine = block.Address, info.UUID
	m.Boot, err = bootOf(ctx, m.conn)
	if err != nil {
		return m, err
	}
	claim, err := m.conn.GetClaim(ctx)
	switch {
	case err != nil && !errors.Is(err, hypervisor.ErrNotFound):
		return m, err
	case isFenced, claim.Cluster != st.ClusterID, claim.Epoch > g.Record.Term():
		return m, fmt.Errorf("%w: %s is fenced, or isn't claimed by this controller", hypervisor.ErrState, block.Name)
	}
	_, err = m.conn.EnsurePool(ctx, pool)
	return m, err
}

// proveEnded says why no change that was sent to a manager can take effect any more, or returns "". An expired lease
// is no such proof: sanlock ends a host's guests, but not an LVM command that waits for the storage to return.
func proveEnded(st state.State, was state.PoolManager, now manager) string {
	switch answers := now.Boot != "" && now.Machine == was.Machine; {
	case answers && now.Boot != was.Boot:
		return string(was.Host) + " was rebooted"
	case !answers && st.IsPoweredOff(was.Host):
		return string(was.Host) + " is off"
	}
	return ""
}

func blocked(st state.State, pool hypervisor.Pool, was state.PoolManager, cause error) error {
	why := "another machine answers in its place"
	if cause != nil {
		why = hypervisor.UnreachableReason(cause)
	}
	remedy := state.AdviseLeftManager(was.Host)
	if h := st.Wanted().Index.Hosts[was.Host]; h != nil {
		remedy = "bring that host back, or " + state.AdvisePowerOff(h.Name)
	}
	return fmt.Errorf("%w: pool %s can be changed only through %s, where a change went unanswered and may still "+
		"take effect, but that fails (%s): %s", hypervisor.ErrUnreachable, pool.Path, was.Host, why, remedy)
}

// commit fails with ErrUnreachable, because the change isn't sent then.
func (g *Guard) commit(ctx context.Context, c *state.ChangePool) error {
	result, err := g.Record.Propose(ctx, state.Command{ChangePool: c})
	if err == nil && result.Refused != nil {
		err = result.Refused
	}
	if err != nil {
		return fmt.Errorf("%w: record a change of pool %s: %w", hypervisor.ErrUnreachable, c.Path, err)
	}
	return nil
}
