package extscheduler

import (
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/planner/external"
)

// The limits of a Memory. The newest plan is kept whatever its size.
const (
	maxAge   = time.Hour
	maxPlans = 1024
	maxSize  = 1 << 20 // see external.Answers.Size
)

// PlanID is how an approval names the plan that was seen.
type PlanID struct {
	Tenant string
	Base   uint64
	Digest string
}

// Memory keeps the answers of recent plans. An approval computes its plan again, and would be stale for ever if it
// asked a scheduler that answers differently each time. The zero value is ready, and safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	plans []remembered // the oldest first
}

type remembered struct {
	id      PlanID
	answers external.Answers
	size    int
	at      time.Time
}

// Keep remembers the answers of a plan, if it has any. It doesn't remember a failure, which may have passed.
func (m *Memory) Keep(id PlanID, answers external.Answers) {
	if len(answers.Given) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.plans = slices.DeleteFunc(m.plans, func(p remembered) bool { return p.id == id || time.Since(p.at) > maxAge })
	m.plans = append(m.plans, remembered{id, external.Answers{Given: answers.Given}, answers.Size(), time.Now()})
	size := 0
	for _, p := range m.plans {
		size += p.size
	}
	for len(m.plans) > maxPlans || size > maxSize && len(m.plans) > 1 {
		size -= m.plans[0].size
		m.plans = slices.Delete(m.plans, 0, 1)
	}
}

// Recall returns the answers of a plan, or none if it is unknown or too old.
func (m *Memory) Recall(id PlanID) external.Answers {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.plans {
		if p.id == id && time.Since(p.at) <= maxAge {
			return p.answers
		}
	}
	return external.Answers{}
}
