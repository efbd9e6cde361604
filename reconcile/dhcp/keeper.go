package dhcp

import (
	"context"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Reservations returns what the libvirt networks of a host must keep: the addresses of the guests that are there, and
// of those that are on their way.
func Reservations(st state.State, host spec.Address) (all []hypervisor.Reservation) {
	if !st.Whole().UsesDHCP(spec.DHCPLibvirt) {
		return nil
	}
	guests := slices.Clone(st.Residents(host))
	for op := range st.Open() {
		if op.Phase != state.Pending && (op.To == host || op.From == host) {
			guests = append(guests, op.Instance)
		}
	}
	slices.Sort(guests)
	l := newLeases(st, spec.DHCPLibvirt)
	l.addRewired(func(in *state.Instance) bool { return in.Host == host })
	for _, address := range guests {
		if in, ok := st.Instances.Get(string(address)); ok {
			l.addGuest(in, in.NICs)
		}
	}
	for i := range st.Whole().Networks {
		n := &st.Whole().Networks[i]
		for _, one := range l.on[n.Address] {
			all = append(all,
				hypervisor.Reservation{Network: n.LibvirtNetwork, MAC: one.mac, IP: one.ip, Name: one.hostName()})
		}
	}
	return all
}

// Keeper gives hosts their [Reservations]. Its zero value is ready, and it is safe for concurrent use.
type Keeper struct {
	turns loop.Locks[spec.Address] // by host, held during a Sync
	given sync.Map                 // the []hypervisor.Reservation that each host has, or nil after a failure
}

// Sync gives a host its reservations. It reads the record only when its turn has come, so that it never takes back
// what an earlier call has added.
func (k *Keeper) Sync(
	ctx context.Context, record func() state.State, address spec.Address, h hypervisor.Host,
) ([]hypervisor.Hindrance, error) {
	reserver, ok := hypervisor.As[hypervisor.Reserver](h)
	if !ok {
		return nil, nil
	}
	unlock, err := k.turns.Lock(ctx, address)
	if err != nil {
		return nil, err
	}
	defer unlock()
	want := Reservations(record(), address)
	hindrances, err := reserver.Reserve(ctx, want)
	if err != nil {
		k.given.Store(address, nil)
	} else {
		k.given.Store(address, want)
	}
	return hindrances, err
}

// IsCurrent reports whether the last Sync gave a host these reservations. A host without a Sync counts as having none.
func (k *Keeper) IsCurrent(address spec.Address, want []hypervisor.Reservation) bool {
	stored, synced := k.given.Load(address)
	has, known := stored.([]hypervisor.Reservation)
	return (known || !synced) && slices.Equal(has, want)
}
