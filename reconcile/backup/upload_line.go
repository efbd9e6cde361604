package backup

import (
	"errors"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
)

// ErrSuperseded means that a newer backup of the same guest has taken an operation's place in the UploadLine.
var ErrSuperseded = errors.New("a newer backup has taken its place in the line of uploads")

// UploadLine gives released backups their turns to upload and prune. A guest has one turn at a time, and the fleet a
// limited number of those that upload. Only the leader runs operations, so the line isn't in the record: a new leader
// forms it again. The zero value is ready for use.
type UploadLine struct {
	mu              sync.Mutex
	active, waiting []*UploadPlace
}

// UploadPlace is an operation's place in the UploadLine.
type UploadPlace struct {
	Operation, Guest, Tenant string
	Asked                    bool       // a command waits for it
	Uploads                  bool       // it counts against the fleet's limit
	Answer                   chan error // has room for one: nil for the turn, or ErrSuperseded
}

// yieldsTo reports whether p leaves its work to other, so that operations don't pile up behind a slow uplink. A command
// doesn't lose its place to the schedule.
func (p *UploadPlace) yieldsTo(other *UploadPlace) bool {
	return p.Guest == other.Guest && state.CompareIDs(p.Operation, other.Operation) < 0 && (!p.Asked || other.Asked)
}

// Join adds p to the line. limit is the most uploads at once.
func (l *UploadLine) Join(p *UploadPlace, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasRoom(p, limit) && slices.ContainsFunc(l.waiting, p.yieldsTo) {
		p.Answer <- ErrSuperseded
		return
	}
	at := len(l.waiting)
	for i, other := range slices.Backward(l.waiting) {
		if other.yieldsTo(p) {
			other.Answer <- ErrSuperseded
			l.waiting, at = slices.Delete(l.waiting, i, i+1), i
		}
	}
	l.waiting = slices.Insert(l.waiting, at, p)
	l.admit(limit)
}

// Leave removes p from the line, whether it has its turn or not.
func (l *UploadLine) Leave(p *UploadPlace, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isIt := func(other *UploadPlace) bool { return other == p }
	l.active, l.waiting = slices.DeleteFunc(l.active, isIt), slices.DeleteFunc(l.waiting, isIt)
	l.admit(limit)
}

func (l *UploadLine) admit(limit int) {
	var rest []*UploadPlace
	for _, p := range l.waiting {
		if l.hasRoom(p, limit) {
			l.active = append(l.active, p)
			p.Answer <- nil
		} else {
			rest = append(rest, p)
		}
	}
	l.waiting = rest
}

// hasRoom reports whether p can have its turn now. An upload may take days, so a tenant gets at most half of them, and
// all tenants together leave one to the host stack.
func (l *UploadLine) hasRoom(p *UploadPlace, limit int) bool {
	var all, ofTenants, own int
	for _, other := range l.active {
		if other.Guest == p.Guest {
			return false
		}
		if !other.Uploads {
			continue
		}
		if all++; other.Tenant != "" {
			ofTenants++
		}
		if other.Tenant == p.Tenant {
			own++
		}
	}
	return !p.Uploads || all < limit && (p.Tenant == "" || 2*own < limit && ofTenants < max(1, limit-1))
}
