package fencing

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// LearnAddress records from where Ceph sees an instance's host, if its guest runs and that wasn't just done.
func (f *Fencer) LearnAddress(ctx context.Context, in *state.Instance) {
	if f.env.Blocklist == nil || in.Stopped {
		return
	}
	for pool := range cephVolumes(in) {
		learnt, failed := restKey(in.Host, pool, "learn"), restKey("", pool, "learn")
		_ = f.withList(ctx, in.Host, cephGlance, func(ctx context.Context) error { // It only fails if ctx has ended.
			if f.isResting(learnt) || f.isResting(failed) {
				return nil
			}
			if ok, err := f.learn(ctx, in, pool); err != nil {
				f.env.Log.Info("can't see a host's address in Ceph", "host", string(in.Host), "error", err)
				f.rested.Store(failed, time.Now())
			} else if ok {
				f.rested.Store(learnt, time.Now())
			}
			return nil
		})
	}
}

// learn reports whether the guest has shown its host's address.
func (f *Fencer) learn(ctx context.Context, in *state.Instance, pool string) (bool, error) {
	st := f.state()
	h, was := st.Wanted().Index.Hosts[in.Host], st.CephClientOf(in.Host, pool)
	recorded, known := st.Hosts.Get(string(in.Host))
	if h == nil || !known || was.Blocked || st.ModeOf(h) == spec.ModeFenced {
		return false, nil
	}
	isSame := was.URI == h.URI && was.Machine == recorded.Inventory.UUID
	address, err := f.findAddress(ctx, h, in, pool)
	if address == "" || isSame && slices.Equal(was.Addresses, []string{address}) {
		return address != "", err
	}
	now := state.CephClient{Pool: pool, URI: h.URI, Machine: recorded.Inventory.UUID, Addresses: []string{address}}
	for _, resident := range st.Residents(in.Host) { // A client keeps the address with which it began.
		if other, ok := st.Instances.Get(string(resident)); ok && other.UUID != in.UUID && len(was.Addresses) > 0 {
			if address, err = f.findAddress(ctx, h, other, pool); err != nil {
				now.Addresses = append(now.Addresses, was.Addresses...)
				break
			} else if address != "" {
				now.Addresses = append(now.Addresses, address)
			}
		}
	}
	slices.Sort(now.Addresses)
	now.Addresses = slices.Compact(now.Addresses)
	if isSame && slices.Equal(was.Addresses, now.Addresses) {
		return true, nil
	}
	return true, f.noteClient(context.WithoutCancel(ctx), in.Host, now)
}

// findAddress returns the only address from which a guest's disk is watched while it runs on a host, or "".
func (f *Fencer) findAddress(ctx context.Context, h *spec.Host, in *state.Instance, pool string) (string, error) {
	volumes := cephVolumes(in)[pool]
	runs := func() bool {
		conn, err := f.env.Fleet.Connect(ctx, h)
		if err != nil {
			return false
		}
		d, err := conn.GetDomain(ctx, in.UUID)
		return err == nil && !d.Migrating && slices.Contains(d.Disks, volumes[0]) &&
			(d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused && d.PauseReason == "user")
	}
	if len(volumes) == 0 || !runs() {
		return "", ctx.Err()
	}
	login, err := f.loginOf(pool)
	if err != nil {
		return "", err
	}
	clients, err := f.env.Blocklist.ListClients(ctx, login, volumes[0])
	if errors.Is(err, hypervisor.ErrNotFound) {
		return "", nil
	}
	if watchers := slices.Compact(clients.Watchers); err == nil && len(watchers) == 1 && runs() {
		return watchers[0], nil
	}
	return "", err
}
