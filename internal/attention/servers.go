package attention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/spec"
)

// Member is a server, as the one that makes the list knows it.
type Member struct {
	ID                string
	IsLeader, IsVoter bool
	IsSilent          bool
	Problem           string    // "" if it is healthy
	CertificateEnds   time.Time // zero if unknown
	Expects           int       // its bootstrap_expect; 0 if unknown
	IsChecked         bool      // its Lacks are known
	Lacks             []Lack
}

func (f *finder) addServers() {
	hasLeader := slices.ContainsFunc(f.Members, func(m Member) bool { return m.IsLeader })
	if len(f.Members) > 0 && !hasLeader {
		f.add(keyOf(NoLeader, "fleet", ""), "no server leads, so nothing is fenced, repaired or observed",
			"start a majority of the servers; `novaplan operator raft list` lists them")
	}
	voters, healthy := 0, 0
	for _, m := range f.Members {
		if m.IsVoter {
			if voters++; m.Problem == "" {
				healthy++
			}
		}
	}
	f.addMargin()
	for _, m := range f.Members {
		f.addCertificate(m)
		f.addLacks(m)
		if m.Problem == "" || !hasLeader && !m.IsSilent {
			continue
		}
		item := f.add(keyOf(MemberUnhealthy, "server "+m.ID, ""), m.Problem,
			"start it, or read its log; `novaplan operator raft list` shows all servers")
		if m.IsSilent && f.State.Roll == nil {
			item.Delay = briefDelay
		}
		if hasLeader && m.IsSilent {
			item.Remedy += "; if it is gone for good, " + advise.Command("operator raft delete %s", m.ID)
		}
		if hasLeader && m.IsVoter && healthy <= voters/2+1 {
			item.Problem += fmt.Sprintf("; %d of %d servers are left, and the next loss ends all fencing and repair",
				healthy, voters)
		}
	}
}

// addCertificate gives each stage of a certificate's end its own key, so that receivers are reminded.
func (f *finder) addCertificate(m Member) {
	subject := spec.Address("server " + m.ID)
	if m.CertificateEnds.IsZero() {
		f.leaveUndecided(subject, Certificate)
		return
	}
	advice := "renew it with " + advise.Command("tls cert create -server %s -force", m.ID)
	if f.State.EnrolledAs(m.ID) != nil {
		advice = "its log says why it can't renew it"
	}
	for _, days := range []int{1, 7, 30} {
		if m.CertificateEnds.Sub(f.Now) < time.Duration(days)*24*time.Hour {
			f.leaveUndecided(subject, Certificate)
			f.add(keyOf(Certificate, subject, fmt.Sprint(days)),
				"its certificate is valid until "+m.CertificateEnds.UTC().Format(time.RFC3339), advice)
			return
		}
	}
}

func (f *finder) addController() {
	if f.Drift == nil {
		f.leaveUndecided("fleet", CutOff)
	} else if f.Drift.CutOff != "" {
		f.add(keyOf(CutOff, "fleet", ""), f.Drift.CutOff, "check the controller's network with `novaplan doctor`")
	}
	for _, p := range f.State.Plans.All() {
		text := fmt.Sprintf("plan %s waits for approval: %s. %s", p.ID, p.Summary, strings.Join(p.Why, "; "))
		f.addHeldModes(p)
		f.add(keyOf(PlanWaiting, "stack "+p.Manifest.Stack, ""), strings.TrimRight(text, ". "),
			advise.Command("approve %s", p.ID)+" shows it, and asks").Tenant = p.Manifest.TenantName()
	}
}

func listSome[S ~string](names []S) string {
	return alike.List(names, func(s S) string { return string(s) })
}
