package sso

import (
	"crypto/rand"
	"crypto/subtle"
	"maps"
	"strings"
	"sync"
	"time"
)

const ticketLifetime = 5 * time.Minute

// Tickets remembers the people who are choosing among their roles, with one ticket for each. The zero value is ready,
// and safe for concurrent use.
type Tickets struct {
	mu       sync.Mutex
	byPerson map[string]ticket
}

type ticket struct {
	person  *Person
	secret  string
	expires time.Time
}

// Issue returns a ticket for a person, which replaces their earlier one.
func (t *Tickets) Issue(p *Person) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPerson == nil {
		t.byPerson = map[string]ticket{}
	}
	now, secret := time.Now(), rand.Text()
	maps.DeleteFunc(t.byPerson, func(_ string, old ticket) bool { return now.After(old.expires) })
	t.byPerson[p.ID] = ticket{p, secret, now.Add(ticketLifetime)}
	return p.ID + "_" + secret
}

// Redeem uses a ticket up and returns its person, or nil if it isn't valid.
func (t *Tickets) Redeem(text string) *Person {
	t.mu.Lock()
	defer t.mu.Unlock()
	id, secret, _ := strings.Cut(text, "_")
	found := t.byPerson[id]
	if time.Now().After(found.expires) || subtle.ConstantTimeCompare([]byte(secret), []byte(found.secret)) != 1 {
		return nil
	}
	delete(t.byPerson, id)
	return found.person
}
