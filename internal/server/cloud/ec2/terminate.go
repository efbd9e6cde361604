package ec2

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// Clients wait until an instance is "terminated", and take an unknown id for an error. So each leaves an object without
// a block, which has its facts.
const (
	kindTerminated = "terminated"
	attrFacts      = "facts"
	rememberFor    = time.Hour
	// maxRemembered leaves room below the record's limit for requests that run at the same time.
	maxRemembered = state.MaxSmallObjects * 9 / 10
)

func (r *request) addressOfTerminated(id string) spec.Address {
	return spec.NewAddress(kindTerminated, id).In(r.Tenant)
}

// remembered returns the instance with an id, if it was terminated lately.
func (r *request) remembered(id string) (instance, bool) {
	o, ok := r.State.Objects.Get(string(r.addressOfTerminated(id)))
	in := instance{id: id, past: &facts{}}
	return in, ok && time.Since(o.Created) < rememberFor &&
		json.Unmarshal([]byte(o.Attributes[attrFacts]), in.past) == nil
}

func (r *request) allRemembered() (all []instance) {
	for o := range r.State.ObjectsOf(r.Tenant, kindTerminated) {
		if in, ok := r.remembered(o.Address.Label()); ok {
			all = append(all, in)
		}
	}
	return all
}

func (r *request) terminateInstances(ctx context.Context) (fields, error) {
	named, err := r.instancesToChange()
	if err != nil {
		return nil, err
	}
	var ending []instance
	var ids []string
	var changes []fields
	for _, in := range named {
		now := terminated
		if in.state() != terminated {
			now = shuttingDown
		}
		changes = append(changes, stateChange(in, now))
		s := in.server
		if s == nil || in.state() == shuttingDown {
			continue
		}
		if err := r.RequireAPIOwner(s.Address, s.Block().Source); err != nil {
			return nil, err
		}
		if reason := s.Block().Locked; reason != "" {
			return nil, fail("OperationNotPermitted", "The instance '%s' may not be terminated: it is locked (%s). "+
				"Modify its 'disableApiTermination' instance attribute and try again.", in.id, reason)
		}
		ending, ids = append(ending, in), append(ids, s.ID)
	}
	// Remembering comes first, so that no instance is unknown in between. It has no effect while the server exists.
	if err := r.remember(ctx, ending[:min(len(ending), maxRemembered)]); err != nil {
		return nil, err
	}
	for {
		err := r.Delete(ctx, ids...)
		left := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
			_, gone := r.Server(id)
			return gone != nil
		})
		if err == nil || len(left) == len(ids) {
			return fields{"instancesSet", changes}, err
		}
		ids = left // Another request was faster.
	}
}

// remember stores the attributes of instances that are about to be terminated, after evicting old entries.
func (r *request) remember(ctx context.Context, ending []instance) error {
	if len(ending) == 0 {
		return nil
	}
	if err := r.Edit(ctx, func() ([]state.Put, error) { return r.toForget(len(ending)), nil }); err != nil {
		return err
	}
	err := r.Edit(ctx, func() (puts []state.Put, err error) {
		for _, in := range ending {
			a := r.addressOfTerminated(in.id)
			if _, known := r.State.Objects.Get(string(a)); !known {
				puts = append(puts, state.Put{
					Address: a, ID: r.DeriveID(string(a)), User: r.Caller.ID,
					Attributes: map[string]string{attrFacts: encodeFacts(*r.factsOf(in), len(ending))},
				})
			}
		}
		return puts, nil
	})
	if err != nil && cloud.AsError(err).Reason == cloud.OverQuota {
		return nil // The instances only vanish sooner.
	}
	return err
}

// encodeFacts leaves out tags that would make the object, or the entry of the log for n of them, too large.
func encodeFacts(f facts, n int) string {
	const entryBytes = 1 << 20
	text, _ := json.Marshal(f) // texts and times always encode
	if len(text) > min(state.MaxObjectText/2, entryBytes/n) {
		f.Tags = nil
		text, _ = json.Marshal(f)
	}
	return string(text)
}

// toForget returns the deletions of the facts that are too old, and of the oldest others until there is room.
func (r *request) toForget(room int) (puts []state.Put) {
	all := slices.SortedFunc(r.State.ObjectsOf(r.Tenant, kindTerminated), func(a, b *state.Object) int {
		return cmp.Compare(a.Version, b.Version)
	})
	for i, o := range all {
		if len(all)-i+room > maxRemembered || time.Since(o.Created) >= rememberFor {
			puts = append(puts, state.Put{Address: o.Address, Version: o.Version, Delete: true})
		}
	}
	return puts
}
