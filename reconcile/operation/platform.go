package operation

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/baseline"
	"github.com/novaplan/novaplan/spec"
)

// choosePlatform fills in the settings that depend on the host, unless they are set: virtualisation type, architecture,
// machine type and CPU.
func (r *Runner) choosePlatform(ctx context.Context) error {
	inst := r.inst
	h, err := r.host(ctx, inst.Host)
	if err != nil {
		return err
	}
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute))
	if err != nil {
		return err
	}
	if inst.VirtType == "" {
		inst.VirtType, err = r.virtType(info)
		if err != nil {
			return err
		}
	}
	key := baselineKey{
		origin: baseline.Describe(info, r.desired.Index.Hosts[inst.Host]), revision: r.env.Record.State().Revision,
	}
	key.origin.KVM = inst.VirtType == "kvm"
	if want := r.desired.Index.Instances[inst.Address]; want != nil {
		key.zone = want.Zone
	}
	flavor := r.desired.Index.FlavorOfGuest(inst.Address, inst.Flavor)
	key.traits = key.traits.WithTraits(flavor.Extras(), r.imageProperties(inst))
	common, err := r.env.baselines.get(key, func() (fleetBaseline, error) { return r.computeBaseline(ctx, h, key) })
	if err != nil {
		return err
	}
	inst.Arch, inst.CPU = cmp.Or(inst.Arch, info.Arch), cmp.Or(inst.CPU, common.cpu)
	if inst.Machine == "" {
		inst.Machine = compat.CommonMachine(key.origin, common.destinations, r.imageProperties(inst)["hw_machine_type"])
	}
	return nil
}

// virtType returns the virtualisation type that the host's block sets, or else the best one that the host supports.
func (r *Runner) virtType(info hypervisor.HostInfo) (string, error) {
	if h := r.desired.Index.Hosts[r.inst.Host]; h != nil && h.VirtType != "" {
		return h.VirtType, nil
	}
	if len(info.VirtTypes) == 0 {
		return "", fmt.Errorf("%s can run no guests: neither kvm nor qemu is usable", r.hostName(r.inst.Host))
	}
	return info.VirtTypes[0], nil
}

func (r *Runner) computeBaseline(ctx context.Context, h hypervisor.Host, key baselineKey) (fleetBaseline, error) {
	hosts := r.env.Record.State().Hosts
	groups := compat.Groups(r.desired.Spec, key.zone, func(address spec.Address) *state.Inventory {
		if recorded, ok := hosts.Get(string(address)); ok &&
			key.traits.Allows(&recorded.Inventory, r.desired.Index.Hosts[address]) {
			return &recorded.Inventory
		}
		return nil
	})
	destinations := compat.Destinations(key.origin, groups)
	got, err := baseline.CPU(ctx,
		baseline.Request{Origin: key.origin, Host: h, Destinations: destinations, Connect: r.host})
	for _, e := range got.Excluded {
		r.log.Warn("new guests get a CPU that some hosts may be unable to run", "hosts", e.Hosts, "reason", e.Reason)
	}
	return fleetBaseline{cpu: got.CPU, destinations: destinations, at: time.Now()}, err
}

// baselineLifetime limits the use of a baseline, because hosts are upgraded and come back without a new revision.
const baselineLifetime = time.Minute

// baselineCache caches baselines. Many instances share one, and computing it compares all hosts of the fleet.
type baselineCache struct {
	mu    sync.Mutex
	known map[baselineKey]fleetBaseline
}

type baselineKey struct {
	origin   compat.Host
	zone     spec.Address    // the instance's; "" if it may move to any
	traits   compat.Hardware // a guest that requires a CPU feature must not lose it to hosts that it can't run on
	revision uint64
}

// fleetBaseline holds the hosts that a new guest may move to, and their common CPU.
type fleetBaseline struct {
	destinations []compat.Group
	cpu          string
	at           time.Time
}

// get returns the baseline for key, calling compute if it is not cached.
func (b *baselineCache) get(key baselineKey, compute func() (fleetBaseline, error)) (fleetBaseline, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if common, ok := b.known[key]; ok && time.Since(common.at) < baselineLifetime {
		return common, nil
	}
	common, err := compute()
	if err != nil {
		return common, err
	}
	if b.known == nil || len(b.known) > 1000 {
		b.known = map[baselineKey]fleetBaseline{}
	}
	b.known[key] = common
	return common, nil
}
