package status

import (
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// Applies counts the apply requests that are being served.
type Applies struct {
	mu    sync.Mutex
	n     int
	since time.Time // when n last rose from zero; zero while n is
}

// Begin counts one more apply. It reports false if the limit is reached; a limit of 0 means no limit.
func (a *Applies) Begin(at time.Time, limit int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if limit > 0 && a.n >= limit {
		return false
	}
	if a.n == 0 {
		a.since = at
	}
	a.n++
	return true
}

// End counts one apply less.
func (a *Applies) End() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.n--
	if a.n == 0 {
		a.since = time.Time{}
	}
}

func (a *Applies) startedAt() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.since
}

// AddActivity adds the work in progress to the status of the controller that executes it.
func (a *Applies) AddActivity(s *wire.Status, st state.State, id wire.Identity) {
	n := 0
	doing := map[string]string{}
	for _, o := range st.Operations.All() {
		if o.Phase != state.Running && o.Phase != state.Revoking {
			continue
		}
		n++
		if word := o.Action.Activity(); word != "" {
			doing[string(o.Instance)] = word
		}
	}
	since := a.startedAt()
	if n == 0 && since.IsZero() {
		return
	}
	s.Activity = &wire.Activity{Command: id.Command, PID: id.PID, Since: since, Operations: n}
	for i := range s.Instances {
		if word := doing[s.Instances[i].Address]; word != "" {
			s.Instances[i].State = word
		}
	}
}
