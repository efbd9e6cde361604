package state

// A login is a token that a person got through single sign-on. No admin makes it, so logins have limits of their own,
// and take no room from other tokens.
const (
	maxLogins          = 10_000
	maxLoginsPerPerson = 16 // One more ends the oldest.
)

func (t *transition) createLogin(c *CreateToken) *Refusal {
	if refused := t.requireLevel(levelTeams); refused != nil {
		return refused
	}
	if c.Expires.IsZero() || c.Bootstrap || len(c.Person) > maxTokenName {
		return refuse(Invalid, "login %s must expire, have a short id of its person, and not be the first token", c.ID)
	}
	t.pruneLogins(c.Person)
	if n := t.countLogins(); n >= maxLogins {
		return refuse(LimitReached, "there are %d logins: wait until some expire, or have an admin revoke some", n)
	}
	t.Tokens = t.Tokens.With(c.ID, &Token{
		ID: c.ID, Name: c.Name, Role: c.Role, Hash: c.Hash, Created: t.Time, Expires: c.Expires.UTC().Round(0),
		By: c.By, Tenant: c.Tenant, Person: c.Person,
	})
	t.addEvent(Event{
		Kind: "login", By: c.By, Request: c.Request, From: c.From, Tenant: c.Tenant,
		Message: "single sign-on as " + string(c.Role) + ", person " + c.Person,
	})
	return nil
}

// pruneLogins drops all logins that have ended, and makes room for another one of a person.
func (t *transition) pruneLogins(person string) {
	var oldest *Token
	count := 0
	for id, token := range t.Tokens.All() {
		if token.Person != "" && !token.Live(t.Time, t.Time) {
			t.Tokens = t.Tokens.Without(id)
		} else if token.Person == person {
			if count++; oldest == nil || token.Created.Before(oldest.Created) {
				oldest = token
			}
		}
	}
	if count >= maxLoginsPerPerson {
		t.Tokens = t.Tokens.Without(oldest.ID)
	}
}

func (st *State) countLogins() (n int) {
	for _, token := range st.Tokens.All() {
		if token.Person != "" {
			n++
		}
	}
	return n
}
