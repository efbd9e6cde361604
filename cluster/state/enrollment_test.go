package state

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func serverOf(name, digit string) *Enrolled {
	return &Enrolled{Name: name, Series: "4" + strings.Repeat(digit, SeriesDigits-1)}
}

// foundedMachine returns a record with the server alpha, and the join tokens one, two and login.
func foundedMachine(t *testing.T) *machine {
	m := newMachine(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelRealSize}})
	m.mustRefuse(WrongPhase, Command{Enroll: &Enroll{Remove: "alpha"}})
	authority := Authority{Certificate: []byte("c"), Key: spec.Secret{HMAC: []byte("h"), Sealed: []byte("s")}}
	m.must(Command{Enroll: &Enroll{Found: &Founding{Authority: authority, First: *serverOf("alpha", "a")}}})
	for _, id := range []string{"one", "two", "login"} {
		m.must(Command{Enroll: &Enroll{CreateToken: &JoinToken{
			ID: id, Login: id == "login", Hash: secretHash(id), Expires: m.st.Time.Add(time.Hour),
		}}})
	}
	return m
}

func joinAs(token string, server *Enrolled) Command {
	return Command{Enroll: &Enroll{UseToken: &UseJoinToken{ID: token, Server: server}}}
}

func TestAJoinTokenAdmitsOneServer(t *testing.T) {
	m := foundedMachine(t)
	beta, gamma := serverOf("beta", "b"), serverOf("gamma", "c")
	m.mustRefuse(Unknown, joinAs("three", beta))
	m.mustRefuse(Unknown, joinAs("login", beta))
	m.mustRefuse(WrongOwner, joinAs("one", serverOf("alpha", "b")))
	m.must(joinAs("one", beta))
	m.must(joinAs("one", beta)) // Its answer was lost.
	m.mustRefuse(WrongPhase, joinAs("one", gamma))
	m.mustRefuse(WrongPhase, joinAs("one", serverOf("beta", "c")))
	m.mustRefuse(WrongOwner, joinAs("one", serverOf("gamma", "b")))
	m.must(Command{Enroll: &Enroll{Remove: "beta"}})
	m.mustRefuse(WrongOwner, joinAs("one", beta))
	m.mustRefuse(WrongOwner, joinAs("two", beta))
	m.must(joinAs("two", serverOf("beta", "d")))
	m.must(Command{Enroll: &Enroll{RevokeToken: "two"}})
	m.mustRefuse(WrongPhase, joinAs("two", serverOf("beta", "d")))

	m.must(Command{Enroll: &Enroll{HostKeys: &HostKeys{Host: "kvm1", Keys: []string{"a", "b"}}}})
	back := restoredFrom(t, m.st)
	if keys, _ := back.HostKeys.Get("kvm1"); Digest(back) != Digest(m.st) || back.Authority == nil ||
		back.Enrolled.Len() != 3 || back.JoinTokens.Len() != 3 || keys != "a\nb" {
		t.Error("a snapshot loses something")
	}
}

func TestAJoinTokenLogsInOnce(t *testing.T) {
	m := foundedMachine(t)
	logIn := func(token, id string) Command {
		return Command{Enroll: &Enroll{UseToken: &UseJoinToken{ID: token, Login: createTokenCommand(id, Admin)}}}
	}
	m.mustRefuse(Unknown, logIn("one", "aa"))
	m.must(logIn("login", "aa"))
	m.mustRefuse(WrongPhase, logIn("login", "bb"))
	if m.st.Tokens.Len() != 1 {
		t.Errorf("%d tokens", m.st.Tokens.Len())
	}
}

func TestAJoinTokenExpiresByTheRecordsClock(t *testing.T) {
	st := foundedMachine(t).st
	token, _ := st.JoinTokens.Get("one")
	entry := Entry{Index: st.Index + 1, Term: st.Term, At: token.Expires, Command: joinAs("one", serverOf("beta", "b"))}
	if _, result := Apply(st, entry); result.Refused == nil || !strings.Contains(result.Refused.Message, "expired") {
		t.Errorf("got %v", result.Refused)
	}
}

func TestEndingAServerEndsAllItsCertificates(t *testing.T) {
	alpha, beta := serverOf("alpha", "a"), serverOf("beta", "b")
	for name, end := range map[string]Command{
		"removed": {Enroll: &Enroll{Remove: "beta"}},
		"revoked": {RevokeCertificate: &RevokeCertificate{Serial: beta.Series + "000000000001"}},
	} {
		m := foundedMachine(t)
		m.must(joinAs("one", beta))
		renewed := beta.Series + "000000000002"
		before := m.st.CertificateRevoked(renewed)
		if m.must(end); before || !m.st.CertificateRevoked(renewed) || m.st.CertificateRevoked(alpha.Series+"1") {
			t.Errorf("%s: the wrong certificates are refused", name)
		}
	}
}
