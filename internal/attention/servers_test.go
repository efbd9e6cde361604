package attention_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

func TestWhatServersNeed(t *testing.T) {
	const day = 24 * time.Hour
	type members = []attention.Member
	for name, c := range map[string]struct {
		change       func(*fleet, members)
		want, advice string
	}{
		"nothing": {func(*fleet, members) {}, "", ""},
		"wrong clock": {func(_ *fleet, m members) { m[1].ClockProblem = "its clock is ahead" },
			"warning clock server y", "timedatectl"},
		"jump":         {func(f *fleet, _ members) { f.State.ClockJump = f.Now }, "warning clock fleet", "timedatectl"},
		"earlier jump": {func(f *fleet, _ members) { f.State.ClockJump = f.Now.Add(-day / 2) }, "info clock fleet", ""},
		"old jump":     {func(f *fleet, _ members) { f.State.ClockJump = f.Now.Add(-2 * day) }, "", ""},
		"forgotten member": {func(_ *fleet, m members) { m[2].Level, m[2].Version, m[2].Uptime = 12, "old", 0 },
			"warning member_outdated server z", "upgrade"},
		"upgrade under way": {func(_ *fleet, m members) { m[0].Level, m[0].Uptime = state.Level+1, time.Hour },
			"info member_outdated server y, info member_outdated server z", ""},
		"other release of the same level": {func(_ *fleet, m members) { m[0].Version = "2" },
			"warning member_outdated fleet", "upgrade"},
		"certificate": {func(f *fleet, m members) {
			m[1].CertificateEnds, m[1].Names = f.Now.Add(5*day), []string{"y.example.org", "10.0.0.2"}
		}, "warning certificate server y", "tls cert create -server y -dns y.example.org -ip 10.0.0.2 -force"},
		"authority": {func(f *fleet, m members) {
			for i := range m {
				m[i].CertificateEnds, m[i].AuthorityEnds = f.Now.Add(20*day), f.Now.Add(20*day)
			}
		}, "warning certificate fleet", "Replace the certificate authority"},
		"token": {func(f *fleet, _ members) {
			f.State.Tokens = f.State.Tokens.With("t",
				&state.Token{Created: f.Now.Add(-300 * day), Expires: f.Now.Add(day), Used: f.Now})
		}, "warning credential fleet", "token list"},
		"a client that two servers see": {func(_ *fleet, m members) {
			m[0].Lacks = []attention.Lack{{Kind: attention.Credential}}
			m[1].Lacks = m[0].Lacks
		}, "warning credential fleet", ""},
		"full disk": {func(_ *fleet, m members) {
			m[1].Lacks = []attention.Lack{{Kind: attention.ServerDisk, Severity: "critical"}}
		}, "critical server_disk server y", ""},
		"a kind of a newer member": {func(_ *fleet, m members) { m[1].Lacks = []attention.Lack{{Kind: "new"}} },
			"warning member_unfit server y", ""},
		"reboot": {func(_ *fleet, m members) { m[1].Problem, m[1].IsSilent, m[1].IsRestarting = "gone", true, true },
			"info member_unhealthy server y", ""},
		"reboot beside a failure": {func(_ *fleet, m members) {
			m[1].Problem, m[1].IsSilent, m[1].IsRestarting = "gone", true, true
			m[2].Problem, m[2].IsSilent = "gone", true
		}, "warning member_unhealthy server y, warning member_unhealthy server z", ""},
	} {
		f := newFleet()
		f.Members = append(f.Members, attention.Member{ID: "y", IsVoter: true}, attention.Member{ID: "z", IsVoter: true})
		for i := range f.Members {
			m := &f.Members[i]
			m.Level, m.Version, m.Uptime = state.Level, "1", day
			m.CertificateEnds, m.AuthorityEnds = f.Now.Add(300*day), f.Now.Add(3000*day)
		}
		c.change(f, f.Members)
		var got []string
		for _, item := range attention.Find(f.Input).Items {
			got = append(got, fmt.Sprint(item.Severity, " ", item.Kind, " ", item.Subject))
			if !strings.Contains(item.Remedy, c.advice) {
				t.Errorf("%s: the advice is %q", name, item.Remedy)
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
