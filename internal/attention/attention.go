// Package attention finds what needs an operator's attention. Status, the page, metrics and notifications all show its
// list. Begin at Find, which does no I/O. A new kind needs a constant, a row in kinds and a call of add.
package attention

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Input is all that the list follows from. Only State and Now are required.
type Input struct {
	State state.State
	Now   time.Time
	Seen  *observed.Fleet
	// Only has the instances and hosts that the caller needs, or is nil. The list may lack what is about others.
	Only map[spec.Address]bool
	// IsFresh is set if Seen was made for this list. Otherwise its files may have been listed long ago.
	IsFresh bool
	Drift   *drift.Status // nil if no drift controller runs here
	Folder  *wire.Folder
	// Gaps are those of a plan for the applied spec. HasPlan is false if there is no such plan yet.
	Gaps    []drift.Gap
	HasPlan bool
	// MatchesFolder reports whether the last valid spec of Folder is in force. It is nil if that is unknown.
	MatchesFolder func() bool
	// Stalls holds a clause for each operation that gets no further, by its ID.
	Stalls map[string]string
	// Rounds holds what this process knows of the rounds of replicas, by the UUIDs of their guests.
	Rounds map[string]planner.RoundStatus
	// IsUnattended is set if no process carries out operations, as in a folder between two commands.
	IsUnattended bool
	RollCommand  RollCommand

	// Tasks are the background tasks of this process, and on a leader also those of the other members.
	Tasks []wire.Task

	// Only a server has these.
	Members []Member
	Outlook *Outlook
}

// Key identifies an item for as long as it lasts.
type Key struct {
	Kind            Kind
	Subject, Detail string
}

// Item is one thing that needs attention.
type Item struct {
	Key
	Severity string
	Problem  string // a clause about the subject; it doesn't change with the time alone
	Remedy   string
	Tenant   string // the stack that it concerns, or "" for the hosts' stack
	Audience Audience
	Delay    time.Duration // how long it must last before it is notified
	IsNews   bool          // it is notified, although it is only information

	hasReason bool // Problem ends with the planner's reason
}

// IsAboutStack reports whether an item is about a guest or a plan, and not about what all stacks depend on.
func (i *Item) IsAboutStack() bool {
	return i.Kind == PlanWaiting || i.Kind == Overridden || i.Kind == Restored && i.Tenant != "" ||
		spec.Address(i.Subject).Kind() == "instance"
}

// Audience says to whom an item is shown.
type Audience int

// The audiences.
const (
	Everybody  Audience = iota
	TenantOnly          // operators have an item about the cause, which the tenant can't see
)

// List is the result of Find.
type List struct {
	Items     []*Item // the gravest first
	undecided map[Key]bool
	isHeld    bool // the site is shut down, so nothing else was judged

	isUnplanned bool // no plan has looked for gaps
}

// anyDetail stands for all items of a kind and subject.
const anyDetail = "*"

// IsUndecided reports whether an item that isn't listed may still hold. A new leader that hasn't reached a host yet
// must not announce its return.
func (l List) IsUndecided(k Key) bool {
	return l.isHeld || l.isUnplanned && k.Kind == Unreached ||
		l.undecided[k] || l.undecided[Key{k.Kind, k.Subject, anyDetail}]
}

type finder struct {
	Input
	List
	byKey  map[Key]*Item
	active map[string][]activeDomain  // by UUID
	worked map[spec.Address]time.Time // see findLastWork
	paused PausedPools
	tries  func() drift.AllTries
}

// Find returns what needs attention under the applied spec.
func Find(in Input) List {
	in.Seen = cmp.Or(in.Seen, &observed.Fleet{})
	f := &finder{Input: in, List: List{undecided: map[Key]bool{}}, byKey: map[Key]*Item{}}
	if in.State.Site.Holds() {
		f.addHold()
		return f.List
	}
	f.active, f.worked = f.findActiveDomains(), f.findLastWork()
	f.tries = sync.OnceValue(func() drift.AllTries { return drift.TriesOf(in.State) })
	f.addSiteStart()
	f.addRestored(len(f.Members))
	f.addServers()
	f.addController()
	f.addTasks()
	f.addSource()
	f.addOverrides()
	if in.State.Desired != nil {
		f.paused = FindPausedPools(in.State, in.Seen)
		f.addHosts()
		f.addPools()
		f.addMisplaced()
		f.addGuests()
		f.addSetbacks()
		f.addUnattended()
		f.addRoll()
		f.addStalls()
		f.addHeldCopies()
		f.addBackups()
		f.addReplicas()
		f.addFailover()
		f.addGaps()
		f.deferToTakeover()
	}
	for _, item := range f.Items {
		if item.Severity == critical {
			item.Delay = min(item.Delay, CriticalDelay)
		}
	}
	severities, order := Severities(), Kinds()
	slices.SortStableFunc(f.Items, func(a, b *Item) int {
		return cmp.Or(slices.Index(severities, a.Severity)-slices.Index(severities, b.Severity),
			slices.Index(order, a.Kind)-slices.Index(order, b.Kind))
	})
	return f.List
}

func (f *finder) omits(a spec.Address) bool { return f.Only != nil && !f.Only[a] }

func keyOf[S ~string](kind Kind, subject S, detail string) Key {
	return Key{kind, string(subject), detail}
}

// add lists an item with the severity and delay of its kind, which the caller may change. The first of a key counts.
func (f *finder) add(k Key, problem, remedy string) *Item {
	t := traitsOf(k.Kind)
	item := &Item{Key: k, Severity: t.severity, Problem: problem, Remedy: remedy, Delay: t.delay}
	if first, _, _ := strings.Cut(k.Subject, " "); strings.Contains(first, "/") {
		item.Tenant = spec.Address(k.Subject).Tenant()
	}
	if f.byKey[k] == nil {
		f.byKey[k], f.Items = item, append(f.Items, item)
	}
	return item
}

// leaveUndecided notes that some kinds can't be judged for a subject now.
func (f *finder) leaveUndecided(subject spec.Address, kinds ...Kind) {
	for _, kind := range kinds {
		f.undecided[keyOf(kind, subject, anyDetail)] = true
	}
}
