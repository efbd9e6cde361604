package cloud

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// ZoneKey is the key of an aggregate's metadata that names its availability zone.
const ZoneKey = "availability_zone"

// Aggregates returns the folder's aggregates and those that clients have made. Only admins may be shown them.
func (v *View) Aggregates() Items[spec.Aggregate] { return ofAllProjects(v, v.State.Aggregates()) }

// Aggregate returns the aggregate whose id has a Number.
func (v *View) Aggregate(number int) (Item[spec.Aggregate], error) {
	for _, a := range v.Aggregates() {
		if Number(a.ID) == number {
			return a, nil
		}
	}
	return Item[spec.Aggregate]{}, Missing("Aggregate", strconv.Itoa(number))
}

// AggregateDraft is an aggregate while a request changes it.
type AggregateDraft struct {
	Name     string
	Hosts    []*spec.Host
	Metadata map[string]string // never nil
}

// CreateAggregate adds an aggregate without hosts, and returns its number.
func (v *View) CreateAggregate(ctx context.Context, d AggregateDraft) (number int, err error) {
	err = v.editAggregates(ctx, func() (state.Put, error) {
		p := v.NewUniqueObject("", state.KindAggregate, d.Name)
		number, p.Action = Number(p.ID), "aggregate "+d.Name+" made through the API"
		return v.putAggregate(p, d)
	})
	return number, err
}

// EditAggregate changes an aggregate that a client has made.
func (v *View) EditAggregate(ctx context.Context, number int, edit func(*AggregateDraft) error) error {
	return v.editAggregates(ctx, func() (state.Put, error) {
		a, err := v.clientsAggregate(number)
		if err != nil {
			return state.Put{}, err
		}
		d := AggregateDraft{
			Name: a.Name, Hosts: v.State.HostsOf(a.Object.Override.Hosts), Metadata: map[string]string{},
		}
		maps.Copy(d.Metadata, a.Block.Metadata)
		if err := edit(&d); err != nil {
			return state.Put{}, err
		}
		p := a.Object.Edit()
		p.Action = "aggregate " + d.Name + " changed through the API"
		return v.putAggregate(p, d)
	})
}

// DeleteAggregate deletes an aggregate that a client has made. As in Nova it must be empty.
func (v *View) DeleteAggregate(ctx context.Context, number int) error {
	return v.editAggregates(ctx, func() (state.Put, error) {
		a, err := v.clientsAggregate(number)
		if err != nil {
			return state.Put{}, err
		}
		if len(a.Block.Hosts) > 0 {
			return state.Put{},
				Errorf(Invalid, "Cannot remove aggregate %d. Reason: Host aggregate is not empty.", number)
		}
		p := a.Object.Edit()
		p.Delete, p.Action = true, "aggregate "+a.Name+" deleted through the API"
		return p, nil
	})
}

func (v *View) editAggregates(ctx context.Context, decide func() (state.Put, error)) error {
	if err := v.RequireAdmin("change aggregates"); err != nil {
		return err
	}
	return v.Edit(ctx, func() ([]state.Put, error) {
		p, err := decide()
		return []state.Put{p}, err
	})
}

func (v *View) clientsAggregate(number int) (Item[spec.Aggregate], error) {
	a, err := v.Aggregate(number)
	if err == nil && a.Object == nil {
		err = v.ownedByFolder(a.Address, a.Block.Source)
	}
	return a, err
}

// putAggregate checks a draft and puts it into p. p.Name is its name so far.
func (v *View) putAggregate(p state.Put, d AggregateDraft) (state.Put, error) {
	if err := cmp.Or(CheckPlainName("name", d.Name), checkSettings("metadata", d.Metadata)); err != nil {
		return p, err
	}
	if (p.Version == 0 || p.Name != d.Name) &&
		slices.ContainsFunc(v.Aggregates(), func(a Item[spec.Aggregate]) bool { return a.Name == d.Name }) {
		return p, Errorf(Conflict, "Aggregate %s already exists.", d.Name).Because(Duplicate)
	}
	for _, key := range slices.Sorted(maps.Keys(d.Metadata)) {
		if lang.IsAggregateArgument(key) {
			return p, Errorf(Invalid, "%s isn't read from metadata here: set it in an aggregate block of the folder "+
				"that has the hosts.", key)
		}
	}
	var before []*spec.Host
	zone, sameZone := d.Metadata[ZoneKey], false
	if p.Override != nil { // The folder may have moved a host since, which must not block other edits.
		before, sameZone = v.State.HostsOf(p.Override.Hosts), p.Override.Metadata[ZoneKey] == zone
	}
	p.Name, p.Override = d.Name, &state.Override{Metadata: d.Metadata}
	for _, h := range d.Hosts {
		if zone != "" && v.ZoneOf(h) != zone && (!sameZone || !slices.Contains(before, h)) {
			e := v.ownedByFolder(h.Address, h.Source)
			e.Message = "Host " + h.Name + " is in availability zone " + v.ZoneOf(h) + ", not " + zone + ". " +
				e.Message
			return p, e
		}
		p.Override.Hosts = append(p.Override.Hosts, state.RefTo(h))
	}
	return p, nil
}
