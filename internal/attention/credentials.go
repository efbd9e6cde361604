package attention

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

const day = 24 * time.Hour

// CredentialNotice is how long before its end a client's token or certificate needs attention.
const CredentialNotice = 7 * day

// TopicClients is that of the Lack about the clients' certificates, which a member remembers only while it runs.
const TopicClients = "clients' certificates"

// IsShortLived reports whether a credential was meant to end soon.
func IsShortLived(begins, ends time.Time) bool { return ends.Sub(begins) <= 2*CredentialNotice }

// CountEndingTokens returns the number of tokens that are in use and end soon, without the short-lived ones.
func CountEndingTokens(st state.State, now time.Time) (n int) {
	for _, t := range st.Tokens.All() {
		if t.Live(st.Time, now) && !IsShortLived(t.Created, t.Expires) && t.Expires.Sub(now) < CredentialNotice &&
			now.Sub(t.Used) < CredentialNotice {
			n++
		}
	}
	return n
}

// addTokens only counts them, because their names are for admins.
func (f *finder) addTokens() {
	if n := CountEndingTokens(f.State, f.Now); n > 0 {
		f.add(keyOf(Credential, "fleet", "tokens"),
			phrase.Count(n, "token that is in use ends", "tokens that are in use end")+" within a week",
			"`novaplan token list` shows which; hand out a new one, and then delete the old one")
	}
}

// addEnding gives each stage of a certificate's end its own key, so that receivers are reminded.
func (f *finder) addEnding(subject spec.Address, what string, ends time.Time, remedy string, stages ...int) {
	for _, days := range stages {
		if ends.Sub(f.Now) < time.Duration(days)*day {
			f.leaveUndecided(subject, Certificate)
			f.add(keyOf(Certificate, subject, fmt.Sprint(days)),
				what+" is valid until "+ends.UTC().Format(time.RFC3339), remedy)
			return
		}
	}
}

// addAuthority lists the authority that ends first of those which the servers trust.
func (f *finder) addAuthority() {
	var ends time.Time
	for _, m := range f.Members {
		if !m.AuthorityEnds.IsZero() && (ends.IsZero() || m.AuthorityEnds.Before(ends)) {
			ends = m.AuthorityEnds
		}
	}
	if !ends.IsZero() {
		f.addEnding("fleet", "its certificate authority, with which all its certificates end,", ends,
			`follow "Replace the certificate authority" in docs/servers/archives.md; a new certificate doesn't help`,
			1, 7, 30, 90)
	}
}

func (f *finder) addCertificate(m Member) {
	subject := spec.Address("server " + m.ID)
	if m.CertificateEnds.IsZero() {
		f.leaveUndecided(subject, Certificate)
		return
	} else if m.CertificateEnds.Equal(m.AuthorityEnds) {
		return
	}
	var names strings.Builder
	operands := []any{m.ID}
	for _, name := range m.Names {
		flag := " -ip %s"
		if _, err := netip.ParseAddr(name); err != nil {
			flag = " -dns %s"
		}
		names.WriteString(flag)
		operands = append(operands, name)
	}
	advice := "renew it with " + advise.Command("tls cert create -server %s"+names.String()+" -force", operands...)
	if f.State.EnrolledAs(m.ID) != nil {
		advice = "its log says why it can't renew it"
	}
	f.addEnding(subject, "its certificate", m.CertificateEnds, advice, 1, 7, 30)
}
