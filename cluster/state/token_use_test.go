package state

import (
	"testing"
	"time"
)

func TestTokensAreIdleOnlySinceUsesAreRecorded(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 0))
	m.must(Command{CreateToken: createTokenCommand("aa", Viewer)})
	idleSince := func(want time.Time) {
		t.Helper()
		if token, _ := m.st.Tokens.Get("aa"); !m.st.IdleSince(token).Equal(want) {
			t.Errorf("idle since %s, want %s", m.st.IdleSince(token), want)
		}
		m.now = m.now.Add(time.Hour)
	}
	use := Command{UseTokens: &UseTokens{IDs: []string{"forgotten", "aa"}}}
	m.mustRefuse(NotReady, use)
	m.mustRefuse(NotReady, Command{SetSettings: &SetSettings{Settings: Settings{TokenLifetime: time.Hour}}})
	m.now = m.now.Add(time.Hour)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelContent}})
	idleSince(m.st.Time)
	events := m.st.LastEvent
	m.must(use)
	idleSince(m.st.Time)
	if m.st.LastEvent != events {
		t.Error("a use is in the history")
	}
}
