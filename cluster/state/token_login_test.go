package state

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

func (m *machine) loginCommand(id, person string) Command {
	c := createTokenCommand(id, Operator)
	c.Person, c.Expires = person, m.now.Add(time.Hour)
	return Command{CreateToken: c}
}

func machineForLogins(t *testing.T) *machine {
	m := machineWithSpec(t, fleet(1, 0))
	m.mustRefuse(NotReady, m.loginCommand("early", "ann"))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	return m
}

func TestLoginsOfOnePersonAreBounded(t *testing.T) {
	m := machineForLogins(t)
	endless := m.loginCommand("endless", "ann")
	endless.CreateToken.Expires = time.Time{}
	m.mustRefuse(Invalid, endless)
	m.must(m.loginCommand("bob", "bob"))
	for i := range maxLoginsPerPerson + 1 {
		m.now = m.now.Add(time.Second)
		m.must(m.loginCommand(fmt.Sprint(99-i), "ann"))
	}
	if _, kept := m.st.Tokens.Get("99"); kept || m.st.Tokens.Len() != maxLoginsPerPerson+1 || m.st.TokensBegun {
		t.Errorf("%d logins; ann's first is kept: %v; no bootstrap: %v", m.st.Tokens.Len(), kept, m.st.TokensBegun)
	}
	for i := range maxSessionsPerOwner + 1 {
		m.must(createSessionCommand(fmt.Sprint(i), Credential{Token: fmt.Sprint(90 + i%2), Person: "ann"}))
	}
	if n := m.st.Sessions.Len(); n > maxSessionsPerOwner {
		t.Errorf("two logins of one person have %d sessions", n)
	}
	var saved bytes.Buffer
	if err := Snapshot(m.st, &saved); err != nil {
		t.Fatal(err)
	}
	if st, err := Restored(&saved); err != nil || st.countLogins() != m.st.Tokens.Len() {
		t.Errorf("%d logins after a snapshot: %v", st.countLogins(), err)
	}
	m.now = m.now.Add(time.Hour)
	if m.must(m.loginCommand("later", "eve")); m.st.Tokens.Len() != 1 {
		t.Errorf("%d expired logins are kept", m.st.Tokens.Len()-1)
	}
}

func TestLoginsTakeNoRoomFromTokens(t *testing.T) {
	m := machineForLogins(t)
	for i := range maxLogins {
		id := fmt.Sprint(i)
		m.st.Tokens = m.st.Tokens.With(id, &Token{ID: id, Person: id, Expires: m.now.Add(time.Hour)})
	}
	m.mustRefuse(LimitReached, m.loginCommand("more", "ann"))
	m.must(Command{CreateToken: createTokenCommand("ci", Admin)})
	m.must(Command{RevokeToken: &RevokeToken{ID: "0"}})
	m.must(m.loginCommand("more", "ann"))
}
