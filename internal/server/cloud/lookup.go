package cloud

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Entry is what a list needs to know of a server to order it, or to pass it over. View.ServerAt gives the rest.
type Entry struct {
	Address  spec.Address
	ID, Name string
	Created  time.Time

	keys []string // in lookups.servers; that of its age is the first
}

// lookups are tables by which a request finds a server and its operations without a walk over the record. They are
// persistent maps, so a view keeps the version that fits its record. Unlike the record's own lookup tables, they cost
// nothing until a client asks.
type lookups struct {
	of         state.State
	servers    state.Map[*Entry]           // each under several keys
	operations state.Map[*state.Operation] // by instance and id
}

// The prefixes of the keys of lookups.servers.
const (
	byAddress    = "@"
	byID         = "i" // and address
	byPort       = "p" // the id that a NIC has unless a client has made its port
	byMAC        = "m" // and address
	byName       = "n" // within its project, and address
	byAge        = "a"
	byProjectAge = "t"
)

// keySep joins the parts of a key. No address has it.
const keySep = "\x00"

// sharedLookups holds the tables of the last view that needed them, from which the next derives its own.
type sharedLookups struct {
	mu   sync.Mutex
	last lookups
}

// lookups returns the tables for the view's record. That costs as much as has changed since the last request.
func (v *View) lookups() *lookups {
	if v.tables == nil {
		shared := &sharedLookups{}
		if v.Cloud != nil {
			shared = &v.shared
		}
		shared.mu.Lock()
		defer shared.mu.Unlock()
		shared.last = lookups{v.State, v.followServers(&shared.last), followOperations(&shared.last, &v.State)}
		v.tables = new(shared.last)
	}
	return v.tables
}

func followOperations(last *lookups, now *state.State) state.Map[*state.Operation] {
	return last.operations.Edit(func(put func(string, *state.Operation), remove func(string)) {
		for id, op := range state.Changed(now.Operations, last.of.Operations) {
			remove(string(op.Instance) + keySep + id)
		}
		for id, op := range state.Changed(last.of.Operations, now.Operations) {
			put(string(op.Instance)+keySep+id, op)
		}
	})
}

func (v *View) followServers(last *lookups) state.Map[*Entry] {
	var fresh []*Entry
	return last.servers.Edit(func(put func(string, *Entry), remove func(string)) {
		for a := range changedAddresses(&last.of, &v.State) {
			old, _ := last.servers.Get(byAddress + string(a))
			now := v.entryAt(a)
			if old != nil && now != nil && slices.Equal(old.keys, now.keys) {
				continue
			}
			for i := 0; old != nil && i < len(old.keys); i++ {
				remove(old.keys[i])
			}
			if now != nil {
				fresh = append(fresh, now)
			}
		}
		for _, e := range fresh { // After a rename, one address gets keys that another has lost.
			for _, key := range e.keys {
				put(key, e)
			}
		}
	})
}

// changedAddresses returns those at which two records may have different servers.
func changedAddresses(a, b *state.State) map[spec.Address]bool {
	changed := map[spec.Address]bool{}
	isClients := noteChanged(changed, a.Objects, b.Objects) &&
		!noteChanged(map[spec.Address]bool{}, a.Revisions, b.Revisions)
	noteChanged(changed, a.Instances, b.Instances)
	noteChanged(changed, a.Shelved, b.Shelved)
	if a.Desired != b.Desired && !isClients { // A client's edit changes only the blocks of its objects.
		for _, s := range []*spec.Spec{a.Whole(), b.Whole()} {
			for i := range s.Instances {
				changed[s.Instances[i].Address] = true
			}
		}
	}
	return changed
}

// noteChanged adds the keys at which two tables differ, and reports whether there are any.
func noteChanged[V comparable](keys map[spec.Address]bool, a, b state.Map[V]) (found bool) {
	for _, changes := range []iter.Seq2[string, V]{state.Changed(a, b), state.Changed(b, a)} {
		for key := range changes {
			keys[spec.Address(key)], found = true, true
		}
	}
	return found
}

// entryAt returns the entry of the server at an address, or nil.
func (v *View) entryAt(a spec.Address) *Entry {
	s := v.identify(a)
	if s == nil {
		return nil
	}
	age, project, own := ageKey(s), a.Tenant()+keySep, keySep+string(a)
	keys := []string{
		byAge + age, byProjectAge + project + age,
		byAddress + string(a), byID + s.ID + own, byName + project + s.Name + own,
	}
	if s.Have != nil && s.Have.UUID != s.ID {
		keys = append(keys, byID+s.Have.UUID+own)
	}
	for _, nic := range nicsOf(s) {
		keys = append(keys, byPort+v.portID(s, nic.MAC)+own, byMAC+nic.MAC+own)
	}
	return &Entry{a, s.ID, s.Name, s.Created, keys}
}

// ageKey sorts the newest server first, and among equally old ones the highest address.
func ageKey(s *Server) string {
	key := binary.BigEndian.AppendUint64(nil, uint64(s.Created.Unix())+1<<63)
	key = append(binary.BigEndian.AppendUint32(key, uint32(s.Created.Nanosecond())), s.Address+keySep...)
	for i := range key {
		key[i] = ^key[i]
	}
	return string(key)
}

// entries yields the entries whose keys have a prefix, whoever may see them.
func (v *View) entries(prefix string) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, e := range v.lookups().servers.Prefix(prefix) {
			if !yield(e) {
				return
			}
		}
	}
}

// Entries yields those of Servers, in that order.
func (v *View) Entries() iter.Seq[*Entry] { return v.entries(byProjectAge + v.Tenant + keySep) }

// EntriesNamed yields those of Entries whose names begin with one of the prefixes. The empty one stands for no name.
func (v *View) EntriesNamed(prefixes ...string) iter.Seq[*Entry] {
	var found []*Entry
	for _, prefix := range prefixes {
		found = slices.AppendSeq(found, v.entries(byName+v.Tenant+keySep+cmp.Or(prefix, keySep)))
	}
	slices.SortFunc(found, func(a, b *Entry) int { return cmp.Compare(a.keys[0], b.keys[0]) })
	return slices.Values(slices.Compact(found))
}

// AllEntries yields those of AllServers, in that order.
func (v *View) AllEntries() iter.Seq[*Entry] {
	if !v.IsAdmin() {
		return v.Entries()
	}
	return v.entries(byAge)
}

func (v *View) serversOf(entries iter.Seq[*Entry]) (all []*Server) {
	for e := range entries {
		all = append(all, v.ServerAt(e.Address))
	}
	return all
}

// OperationsOn yields the operations on an instance that the record still has. Their keys mean nothing.
func (v *View) OperationsOn(a spec.Address) iter.Seq2[string, *state.Operation] {
	return v.lookups().operations.Prefix(string(a) + keySep)
}
