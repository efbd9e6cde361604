package drift

import (
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The backoff between tries. The first try is immediate, and each wait after that is twice the previous one.
const (
	FirstWait   = time.Minute
	LongestWait = time.Hour
	// Calm is how long after the end of a wait the backoff is reset, if no further try was needed.
	Calm = 10 * time.Minute
)

// Tries counts the consecutive attempts at one task that had no lasting success.
type Tries struct {
	N    int       // the number of attempts
	Next time.Time // the earliest time for the next one
	// Error is that of the last one, or "" if it succeeded.
	Error string
	// Withdrawn means that a user cancelled the subject's last operation. The subject is left alone until another one
	// is approved.
	Withdrawn bool
}

// Waits reports whether it is too early for the next try.
func (t Tries) Waits(now time.Time) bool { return t.Withdrawn || now.Before(t.Next) }

// backoff is how long to wait after the n-th try in a row.
func backoff(n int) time.Duration {
	if n < 1 {
		return 0
	}
	return min(FirstWait<<min(n-1, 16), LongestWait)
}

// task identifies the operations that count as attempts at the same thing.
type task struct {
	subject spec.Address
	key     string // the reason code of a repair, the image of a precache, or else the action
}

// plannedSubject returns the subject that an operation had in its plan. The snapshot of a volume gets that volume's
// guest only when it starts.
func plannedSubject(op *state.Operation) spec.Address {
	if op.Kind == state.OfDisks && op.Volume != nil {
		return op.Volume.Address
	}
	return op.Subject()
}

// taskOf returns the task that an operation attempts.
func taskOf(op *state.Operation) task {
	if op.Action == state.CacheImage { // Each image on a host is a task of its own.
		return task{plannedSubject(op), string(op.Image)}
	}
	if op.IsScheduledCopy() { // That of an attached volume is not its guest's.
		return task{op.BackedUp(), op.Reason.Code}
	}
	if KindOf(op.Reason.Code) == Unfinished {
		return task{plannedSubject(op), string(op.Action)}
	}
	return task{plannedSubject(op), op.Reason.Code}
}

// AllTries holds the unsuccessful attempts at each task, and the subjects whose last operation a user cancelled.
type AllTries struct {
	tasks     map[task]Tries
	withdrawn map[spec.Address]bool
}

// Of returns the tries of an operation like op.
func (a AllTries) Of(op *state.Operation) Tries {
	t := a.tasks[taskOf(op)]
	t.Withdrawn = KindOf(op.Reason.Code) == Unfinished && a.withdrawn[plannedSubject(op)]
	return t
}

// Waiting returns the subjects, in order of address, whose task with this reason code is still backing off.
func (a AllTries) Waiting(code string, now time.Time) []spec.Address {
	var all []spec.Address
	for id, t := range a.tasks {
		if id.key == code && t.Waits(now) {
			all = append(all, id.subject)
		}
	}
	slices.Sort(all)
	return all
}

// About returns the attempts to repair a finding.
func (a AllTries) About(f Finding) (most Tries) {
	for _, code := range codesOf(f.Kind) {
		if t := a.tasks[task{f.Address, code}]; t.N > most.N {
			most = t
		}
	}
	return most
}

// TriesOf derives the unsuccessful attempts from the recorded operations. Failures count, and so do successful repairs:
// a guest that must be started again and again keeps crashing. Since only the record is used, a new leader continues
// the backoff of the old one.
func TriesOf(st state.State) AllTries {
	of := map[task][]*state.Operation{}
	last := map[spec.Address]*state.Operation{}
	for _, op := range st.Operations.All() {
		if !op.Phase.Final() {
			continue
		}
		if isAttempt(op) || op.Phase == state.Done {
			of[taskOf(op)] = append(of[taskOf(op)], op)
		}
		// Scheduled work and repairs say nothing about the subject's other operations.
		if op.Background() || KindOf(op.Reason.Code) != Unfinished {
			continue
		}
		if before := last[plannedSubject(op)]; before == nil || state.CompareIDs(before.ID, op.ID) < 0 {
			last[plannedSubject(op)] = op
		}
	}
	all := AllTries{tasks: map[task]Tries{}, withdrawn: map[spec.Address]bool{}}
	for id, ops := range of {
		slices.SortFunc(ops, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
		if t := consecutiveTries(ops); t.N > 0 {
			all.tasks[id] = t
		}
	}
	known := map[*state.Operation]bool{}
	for subject, op := range last {
		if wasWithdrawn(st, op, known) {
			all.withdrawn[subject] = true
		}
	}
	return all
}

// isAttempt reports whether an operation counts as an attempt. A cancelled repair or background operation does, and so
// is retried later; only the spec or the settings stop it for good.
func isAttempt(op *state.Operation) bool {
	kind := KindOf(op.Reason.Code)
	switch op.Phase {
	case state.Failed, state.Revoked:
		return !op.GaveWay()
	case state.Done:
		return kind != Unfinished && kind != Backup
	case state.Cancelled:
		return strings.HasPrefix(op.Error, state.Unstartable) ||
			(kind != Unfinished || op.Background()) && op.WasCancelledByHand()
	}
	return false
}

// wasWithdrawn reports whether a user cancelled an operation, or one that it waited for. known has earlier answers.
func wasWithdrawn(st state.State, op *state.Operation, known map[*state.Operation]bool) bool {
	if op.WasCancelledByHand() {
		return true
	}
	if op.Phase != state.Cancelled {
		return false
	}
	if _, ok := known[op]; !ok {
		known[op] = slices.ContainsFunc(op.After, func(id string) bool { // The graph has no cycles, so this ends.
			before, ok := st.Operations.Get(id)
			return ok && wasWithdrawn(st, before, known)
		})
	}
	return known[op]
}

// consecutiveTries counts the consecutive attempts at the end of ops, which is sorted oldest first.
func consecutiveTries(ops []*state.Operation) Tries {
	var t Tries
	for _, op := range ops {
		if !isAttempt(op) {
			if op.Phase == state.Done {
				t.N = 0 // A lasting success resets the count.
			}
			continue
		}
		if t.N > 0 && op.Approved.After(t.Next.Add(Calm)) {
			t.N = 0
		}
		t.N++
		t.Error = op.Error
		t.Next = op.Ended.Add(backoff(t.N))
	}
	if t.N == 0 {
		return Tries{}
	}
	return t
}
