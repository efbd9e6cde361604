package state

import (
	"fmt"
	"testing"
)

func TestClientsLeaveBrowsersAndTheHistoryAlone(t *testing.T) {
	m := machineWithSessions(t)
	logIn := func(i int) Command {
		c := createSessionCommand(fmt.Sprint("client", i), Credential{Token: "aa"})
		c.CreateSession.Session.Client = true
		return c
	}
	m.mustRefuse(NotReady, logIn(0))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelClients}})
	events, sessions := m.st.History.Len(), m.st.Sessions.Len()
	for i := range maxSessionsPerOwner + 10 {
		m.must(logIn(i))
	}
	m.must(Command{EndSession: &EndSession{ID: fmt.Sprint("client", maxSessionsPerOwner+9)}})
	if _, live := m.st.LiveSession("token", m.now); !live {
		t.Error("the browser was logged out")
	}
	if m.st.History.Len() != events || m.st.Sessions.Len() != sessions+maxSessionsPerOwner-1 {
		t.Errorf("%d new events and %d new sessions", m.st.History.Len()-events, m.st.Sessions.Len()-sessions)
	}
}
