package state

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

func createSessionCommand(id string, owner Credential) Command {
	owner.Role = Operator
	return Command{CreateSession: &CreateSession{
		Session: Session{ID: id, Hash: secretHash(id), Owner: owner}, Lifetime: time.Hour, Note: Note{Kind: "login"},
	}}
}

func machineWithSessions(t *testing.T) *machine {
	m := machineWithSpec(t, fleet(1, 0))
	m.must(Command{CreateToken: createTokenCommand("aa", Operator)})
	m.mustRefuse(NotReady, createSessionCommand("early", Credential{}))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelContent}})
	m.must(createSessionCommand("token", Credential{Token: "aa"}))
	m.must(createSessionCommand("cert", Credential{Serial: "0A:1B", Expires: m.now.Add(5 * time.Minute)}))
	link := createSessionCommand("link", Credential{Token: "aa"})
	link.CreateSession.Session.Link, link.CreateSession.Session.Parent = true, "token"
	m.must(link)
	return m
}

func TestSessionsEnd(t *testing.T) {
	idle := Command{Note: &Note{Kind: "test"}}
	for name, tc := range map[string]struct {
		after   time.Duration
		command Command
		left    string
	}{
		"nothing":             {0, idle, "[cert link token]"},
		"certificate expired": {6 * time.Minute, idle, "[link token]"},
		"lifetime over":       {time.Hour, idle, "[]"},
		"clock turned back":   {-time.Hour, idle, "[]"},
		"logout":              {0, Command{EndSession: &EndSession{ID: "token", Note: *idle.Note}}, "[cert]"},
		"token revoked":       {0, Command{RevokeToken: &RevokeToken{ID: "aa"}}, "[cert]"},
		"certificate revoked": {0, Command{RevokeCertificate: &RevokeCertificate{Serial: "a1b"}}, "[link token]"},
		"archive restored":    {0, Command{Outdate: &Outdate{Why: "restored"}}, "[]"},
	} {
		m := machineWithSessions(t)
		m.now = m.now.Add(tc.after)
		m.must(tc.command)
		var live []string
		for id := range m.st.Sessions.All() {
			if _, ok := m.st.LiveSession(id, time.Time{}); ok {
				live = append(live, id)
			}
		}
		m.must(createSessionCommand("next", Credential{}))
		if fmt.Sprint(live) != tc.left || m.st.Sessions.Len() != len(live)+1 {
			t.Errorf("%s: %v are valid, want %s; %d are kept", name, live, tc.left, m.st.Sessions.Len()-1)
		}
	}
	m := machineWithSessions(t)
	if _, ok := m.st.LiveSession("token", m.now.Add(time.Hour)); ok {
		t.Error("a session doesn't expire while the record is idle")
	}
}

func TestLinkIsRedeemedOnceAfterASnapshot(t *testing.T) {
	m := machineWithSessions(t)
	var saved bytes.Buffer
	err := Snapshot(m.st, &saved)
	if err == nil {
		m.st, err = Restored(&saved)
	}
	if err != nil {
		t.Fatal(err)
	}
	redeem := func(link, id string) Command {
		c := createSessionCommand(id, Credential{})
		c.CreateSession.Redeem = link
		return c
	}
	m.must(redeem("link", "first"))
	if s, _ := m.st.Sessions.Get("first"); s.Link || s.Owner.Token != "aa" || s.Parent != "token" {
		t.Errorf("session %+v", s)
	}
	m.mustRefuse(Unknown, redeem("link", "second"))
	m.mustRefuse(Unknown, redeem("first", "second"))
}

func TestSessionsAreBounded(t *testing.T) {
	m := machineWithSessions(t)
	for i := range maxSessionsPerOwner + 1 {
		m.must(createSessionCommand(fmt.Sprint(i), Credential{Name: "root"}))
	}
	_, oldest := m.st.Sessions.Get("0")
	_, second := m.st.Sessions.Get("1")
	other, kept := m.st.Sessions.Get("token")
	if oldest || !second || !kept {
		t.Fatalf("kept: the oldest %v, the second %v, another owner's %v", oldest, second, kept)
	}
	for i := range maxSessions {
		m.st.Sessions = m.st.Sessions.With(fmt.Sprint("more", i), other)
	}
	m.mustRefuse(LimitReached, createSessionCommand("last", Credential{}))
}
