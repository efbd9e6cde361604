package attention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// Member is a server, as the one that makes the list knows it.
type Member struct {
	ID                string
	IsLeader, IsVoter bool
	IsSilent          bool
	IsRestarting      bool   // it was stopped on purpose a short while ago
	Problem           string // "" if it is healthy
	ClockProblem      string
	Expects           int  // its bootstrap_expect; 0 if unknown
	IsChecked         bool // its Lacks are known
	Lacks             []Lack

	// These are zero if they are unknown.
	CertificateEnds, AuthorityEnds time.Time
	Names                          []string // in its certificate
	Version                        string
	Level                          uint32 // the highest that it supports
	Uptime                         time.Duration
}

func (f *finder) addServers() {
	hasLeader := slices.ContainsFunc(f.Members, func(m Member) bool { return m.IsLeader })
	if len(f.Members) > 0 && !hasLeader {
		f.add(keyOf(NoLeader, "fleet", ""), "no server leads, so nothing is fenced, repaired or observed",
			"start a majority of the servers; `novaplan operator raft list` lists them")
	}
	voters, healthy, silent := 0, 0, 0
	for _, m := range f.Members {
		if m.IsSilent {
			silent++
		}
		if m.IsVoter {
			if voters++; m.Problem == "" {
				healthy++
			}
		}
	}
	f.addMargin()
	f.addAuthority()
	f.addTokens()
	f.addReceivers()
	f.addClockJump()
	f.addReleases()
	for _, m := range f.Members {
		f.addCertificate(m)
		f.addLacks(m)
		if m.Problem == "" || !hasLeader && !m.IsSilent {
			continue
		}
		if m.IsRestarting && hasLeader && silent <= 1 {
			f.add(keyOf(MemberUnhealthy, "server "+m.ID, ""), "it was stopped on purpose",
				"start it again, and wait until it is healthy before you stop another").Severity = info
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

// addClockJump lists the last jump of a leader's clock, for as long as that stops the trash from being emptied.
func (f *finder) addClockJump() {
	if resume := f.State.PurgesResume(); len(f.Members) > 0 && f.Now.Before(resume) {
		item := f.add(keyOf(Clock, "fleet", ""),
			fmt.Sprintf("a leader's clock has jumped, so nothing expires from the trash until %s", phrase.Time(resume)),
			"check the source of time on the servers with `timedatectl`")
		if f.Now.Sub(f.State.ClockJump) > time.Hour {
			item.Severity = info
		}
	}
}

// upgradeTime is how long servers may run different releases before that is a warning.
const upgradeTime = 4 * time.Hour

// addReleases lists the servers that an upgrade has left behind. Only levels can be ordered, not versions.
func (f *finder) addReleases() {
	var newest Member
	var runs []string
	uptimes := map[string]time.Duration{} // the longest of each release; 0 for one that doesn't tell
	for _, m := range f.Members {
		if m.Level == 0 {
			f.leaveUndecided(spec.Address("server "+m.ID), MemberOutdated)
			f.leaveUndecided("fleet", MemberOutdated)
			continue
		}
		if m.Level > newest.Level {
			newest = m
		}
		release := fmt.Sprint(m.Version, " ", m.Level)
		uptimes[release], runs = max(uptimes[release], m.Uptime), append(runs, m.ID+" has "+m.Version)
	}
	add := func(subject, problem, remedy string) {
		item := f.add(keyOf(MemberOutdated, subject, ""), problem, remedy)
		for _, uptime := range uptimes {
			if uptime > 0 && uptime < upgradeTime {
				item.Severity = info
			}
		}
	}
	before := len(f.Items)
	for _, m := range f.Members {
		if m.Level != 0 && m.Level < newest.Level {
			add("server "+m.ID, fmt.Sprintf("it runs an earlier release (%s) than %s (%s), so the whole fleet lacks "+
				"what needs the new one", m.Version, newest.ID, newest.Version), "upgrade novaplan there, and restart it")
		}
	}
	if len(uptimes) > 1 && len(f.Items) == before {
		add("fleet", "its servers run different releases: "+strings.Join(runs, ", "),
			"upgrade novaplan on those with the earlier one, and restart them one at a time")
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
