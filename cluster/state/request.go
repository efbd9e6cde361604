package state

import (
	"fmt"
	"time"
)

// Limits on remembered requests.
const (
	maxRequests  = 1000           // of each stack and class of Routine
	keepRequests = 24 * time.Hour // of replicated time
)

// Request is a write that took effect. It lets a retry after a lost response get the original result.
type Request struct {
	ID       string    `json:"id"`
	Digest   string    `json:"digest"` // of the approved plan; a retry must have the same
	At       time.Time `json:"at"`
	Index    uint64    `json:"index"`
	Revision uint64    `json:"revision"` // in force then
	Tenant   string    `json:"tenant,omitempty"`
	// Routine is that of the approval's event. Only requests of one class push out each other.
	Routine Routine `json:"routine,omitempty"`
}

// Caused reports whether the request has approved an operation. Stacks may use the same id.
func (r *Request) Caused(op *Operation) bool { return op.Request == r.ID && op.Approved.Equal(r.At) }

// key returns the key of r in State.Requests.
func (r *Request) key() string { return fmt.Sprintf("%020d", r.Index) }

func requestKey(tenant, id string) string { return id + keySep + tenant }

// RequestByID returns a request that took effect lately. If several stacks have used the id, the host stack comes
// first.
func (st State) RequestByID(id string) (*Request, bool) {
	for _, key := range st.index.requests.Prefix(id + keySep) {
		return st.Requests.Get(key)
	}
	return nil, false
}

// RequestOf returns a request of one stack that took effect lately.
func (st State) RequestOf(tenant, id string) (*Request, bool) {
	key, ok := st.index.requests.Get(requestKey(tenant, id))
	if !ok {
		return nil, false
	}
	return st.Requests.Get(key)
}

// OperationsOf returns the ids of the operations that a request caused and that the record still has.
func (st State) OperationsOf(request string) []string {
	var ids []string
	for id, op := range st.Operations.All() {
		if op.Request == request {
			ids = append(ids, id)
		}
	}
	return ids
}

// CausedBy is OperationsOf, without those of other stacks' requests of the same id.
func (st State) CausedBy(r *Request) (ids []string) {
	for id, op := range st.Operations.All() {
		if r.Caused(op) {
			ids = append(ids, id)
		}
	}
	return ids
}

// findOriginalRequest returns the request that an approval repeats, or nil if the approval is new.
func (t *transition) findOriginalRequest(c *Approve) (*Request, *Refusal) {
	if c.Request == "" {
		return nil, nil
	}
	first, ok := t.RequestByID(c.Request)
	if t.Level >= levelTeams {
		first, ok = t.RequestOf(c.TenantName(), c.Request)
	}
	if !ok {
		return nil, nil
	}
	if first.Digest != c.PlanDigest || first.Tenant != c.TenantName() {
		return nil, refuse(Invalid,
			"request %s approved another plan before; a new approval needs a request id of its own", c.Request)
	}
	return first, nil
}

// rememberRequest records that an approval took effect and drops the oldest requests.
func (t *transition) rememberRequest(c *Approve, routine Routine) {
	if c.Request == "" {
		return
	}
	t.setRequest(&Request{
		ID: c.Request, Digest: c.PlanDigest, At: t.Time, Index: t.Index, Revision: t.Head(c.TenantName()),
		Tenant: c.TenantName(), Routine: routine,
	})
	competes := func(r *Request) bool {
		return t.Level < levelTeams || r.Tenant == c.TenantName() && r.Routine == routine
	}
	excess := -maxRequests
	for _, r := range t.Requests.All() {
		if competes(r) {
			excess++
		}
	}
	before := t.Time.Add(-keepRequests)
	for key, r := range t.Requests.All() {
		switch expired := r.At.Before(before); {
		case !expired && excess <= 0:
			return
		case competes(r):
			excess--
		case !expired:
			continue
		}
		t.Requests = t.Requests.Without(key)
		t.index.requests = t.index.requests.Without(requestKey(r.Tenant, r.ID))
	}
}

func (t *transition) setRequest(r *Request) {
	key := r.key()
	t.Requests = t.Requests.With(key, r)
	t.index.requests = t.index.requests.With(requestKey(r.Tenant, r.ID), key)
}
