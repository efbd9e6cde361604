package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Restoration lists the stacks whose specs come from an archive or an old copy of the record, and may be out of date.
// Nothing unattended acts on such a stack. It exists while a stack is held.
type Restoration struct {
	AsOf time.Time `json:"as_of"` // the time of the record that was restored
	Held []string  `json:"held"`  // sorted tenant names; "" is the host stack
	// NewServers is set if the archive began a cluster, and NewAuthority if that has another certificate authority.
	NewServers   bool `json:"new_servers,omitempty"`
	NewAuthority bool `json:"new_authority,omitempty"`
	TakenOver    bool `json:"taken_over,omitempty"` // a takeover has read all hosts since
	// Stops is Outdate.Stops. It includes guests that the archive lacks, which get their stops from the takeover.
	Stops map[string]RecordedStop `json:"stops,omitempty"`
}

// Lists reports whether a stack has yet to be applied or resumed. r may be nil.
func (r *Restoration) Lists(tenant string) bool {
	if r == nil {
		return false
	}
	_, found := slices.BinarySearch(r.Held, tenant)
	return found
}

// IsHeld reports whether unattended work on a stack has to wait. Tenants also wait for the host stack, whose hosts,
// pools and networks decide what happens to their guests.
func (st State) IsHeld(tenant string) bool {
	return st.Restoration.Lists(tenant) || st.Restoration.Lists("")
}

// NeedsTakeover reports whether the hosts may have guests and files that the record lacks. r may be nil.
func (r *Restoration) NeedsTakeover() bool { return r != nil && !r.TakenOver }

// StackName returns the name that users know a stack by.
func (st State) StackName(tenant string) string {
	return cmp.Or(tenant, st.Whole().Stack, spec.DefaultStack)
}

// ResumeStacks ends the hold of stacks on an operator's word that their specs are current.
type ResumeStacks struct {
	Tenants []string `json:"tenants"` // "" is the host stack
	By      string   `json:"by,omitempty"`
}

func (t *transition) resumeStacks(c *ResumeStacks) *Refusal {
	if refused := t.requireLevel(levelDrift); refused != nil {
		return refused
	}
	for _, tenant := range c.Tenants {
		t.endHold(tenant, c.By, "an operator has resumed it")
	}
	return nil
}

// holdStacks holds every stack. It also gives up what would go on by itself, or with a command that trusts the record:
// pending plans, a roll, and the stopping of guests for a shutdown of the site.
func (t *transition) holdStacks(c *Outdate) {
	held := t.Tenants()
	if t.Head("") != 0 {
		held = slices.Insert(held, 0, "")
	}
	if len(held) > 0 {
		t.Restoration = &Restoration{AsOf: t.Time, Held: held, NewServers: c.NewServers, Stops: c.Stops}
	}
	for _, p := range t.Plans.All() {
		t.supersedePlans(p.Manifest.Stack, "the restore of the record")
	}
	if t.Roll != nil {
		t.Roll = nil
		t.addEvent(Event{Kind: "roll", By: c.By, Message: "the roll is given up, because the record was restored"})
	}
	if t.Site != nil && t.Site.Stage == SiteStopping {
		down := *t.Site
		down.Version, down.Stage, down.Deadline = t.Index, SiteDown, time.Time{}
		t.Site = &down
	}
}

// endHoldByApproval ends the hold of a stack whose whole spec was approved.
func (t *transition) endHoldByApproval(c *Approve) {
	if c.EndsHold && t.Restoration.Lists(c.TenantName()) {
		t.supersedePlans(c.Stack, "an apply")
		t.endHold(c.TenantName(), c.By, "its spec was applied")
	}
}

func (t *transition) endHold(tenant, by, why string) {
	if !t.Restoration.Lists(tenant) {
		return
	}
	next := *t.Restoration
	next.Held = slices.DeleteFunc(slices.Clone(next.Held), func(held string) bool { return held == tenant })
	t.Restoration = &next
	if len(next.Held) == 0 {
		t.Restoration = nil
	}
	t.addEvent(Event{
		Kind: "record", By: by, Tenant: tenant, Message: "stack " + t.StackName(tenant) + " is no longer held: " + why,
	})
}

// editRestoration notes a step that follows a restore, if stacks are held.
func (t *transition) editRestoration(edit func(*Restoration)) {
	if t.Restoration != nil {
		next := *t.Restoration
		edit(&next)
		t.Restoration = &next
	}
}
