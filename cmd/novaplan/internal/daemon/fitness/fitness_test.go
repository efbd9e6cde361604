package fitness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func TestACheckThatHangsDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var version, runs atomic.Int32
		var lacks atomic.Bool
		mount := make(chan struct{})
		m := NewMonitor([]Check{
			{Topic: "mount", Run: func(context.Context) []string { <-mount; return nil }},
			{Topic: "key", Run: func(context.Context) []string {
				runs.Add(1)
				if lacks.Load() {
					return []string{"no key"}
				}
				return nil
			}},
		})
		after := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			found, ok := m.Findings()
			got := fmt.Sprint(ok)
			for _, f := range found {
				got += " " + f.Topic
			}
			if got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		m.Start(t.Context(), func() any { return version.Load() })
		after(time.Second, "false")
		after(checkTimeout, "true mount")
		if runs.Load() != 3 {
			t.Errorf("a clean check ran %d times in two minutes", runs.Load())
		}
		lacks.Store(true)
		version.Add(1)
		after(Interval, "true mount key")
		lacks.Store(false)
		close(mount)
		after(Interval, "true")
	})
}

func TestHostsAreTriedInTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hosts []spec.Host
		for i := range 500 {
			hosts = append(hosts, spec.Host{Address: spec.Address(fmt.Sprint("host.", i)), URI: fmt.Sprint(i)})
		}
		var tracker HostTracker
		var logins, hiccups atomic.Int32
		run := func(d time.Duration) {
			for range d / Interval {
				before := logins.Load()
				tracker.TryHosts(t.Context(), hosts, func(_ context.Context, h *spec.Host) error {
					if logins.Add(1); h.URI == "499" || h.URI == "7" && hiccups.Add(1) == 1 {
						return errors.New("no key")
					}
					return nil
				})
				if n := logins.Load() - before; n > hostsPerRound {
					t.Fatalf("%d logins in one round", n)
				}
				if found := tracker.Failures(); len(found) > 0 && found[0].Host != "host.499" || len(found) > 1 {
					t.Fatalf("a single failure is reported: %v", found)
				}
				time.Sleep(Interval)
			}
		}
		if run(5 * time.Minute); len(tracker.Failures()) != 1 || logins.Load() > 510 {
			t.Errorf("%v after %d logins", tracker.Failures(), logins.Load())
		}
		hosts[499].URI = "mended"
		if run(Interval); len(tracker.Failures()) != 0 {
			t.Errorf("%v after a change of the URI", tracker.Failures())
		}
	})
}

func TestAHostThatWasDownSaysNothingOfFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker HostTracker
		seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"up": {Reachable: true}, "back": {}}}
		tracker.NoteObservation(seen)
		seen.Hosts["back"].Reachable = true
		tracker.NoteObservation(seen)
		if !tracker.IsUp("up") || tracker.IsUp("back") || tracker.IsUp("unseen") {
			t.Error("only the host that never failed should count")
		}
		if time.Sleep(hostSettling + time.Second); !tracker.IsUp("back") {
			t.Error("the host never counts again")
		}
	})
}

type site struct {
	conf   map[string]*config.Config
	info   map[string]*cluster.MemberInfo
	report map[string]*Report
}

// judge returns the topics of the members a, b and c after a change. a leads.
func judge(change func(site)) string {
	s := site{map[string]*config.Config{}, map[string]*cluster.MemberInfo{}, map[string]*Report{}}
	for _, id := range []string{"a", "b", "c"} {
		s.conf[id], s.report[id] = &config.Config{Name: id, DataDir: id, BackupDir: "/mnt/" + id}, &Report{}
		s.info[id] = &cluster.MemberInfo{ID: id, Leader: id == "a", Healthy: true, Keys: []string{"k1"}}
	}
	change(s)
	var members []cluster.MemberInfo
	for _, id := range []string{"a", "b", "c"} {
		if r := s.report[id]; r != nil {
			r.Settings = Settings(s.conf[id])
			s.info[id].Report = r.Encode()
		}
		members = append(members, *s.info[id])
	}
	all, got := Judge(members, func(host spec.Address) bool { return host != "host.down" }), []string{}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		for _, lack := range all[id] {
			id += " " + lack.Topic
		}
		got = append(got, id)
	}
	return strings.Join(got, ", ")
}

func parseSources(entries ...string) (rules []disk.SourceRule) {
	for _, entry := range entries {
		rule, _ := disk.ParseSourceRule(entry)
		rules = append(rules, rule)
	}
	return rules
}

func TestJudge(t *testing.T) {
	agent := []Finding{{Topic: "agent", Line: "none", IsRelative: true}}
	key := []Finding{{Topic: TopicKey, Line: "wrong"}}
	for name, c := range map[string]struct {
		change func(site)
		want   string
	}{
		"defaults that are spelled out": {func(s site) {
			b := s.conf["b"]
			b.HostTimeouts, b.ImageSources = hypervisor.DefaultTimeouts(), parseSources("*")
			b.Page = b.Page.WithDefaults()
		}, "a, b, c"},
		"sources in another order": {func(s site) {
			s.conf["a"].ImageSources = parseSources("10.0.0.1", "!Example.org")
			s.conf["b"].ImageSources = parseSources("!example.org", "10.0.0.1/32")
			s.conf["c"].ImageSources = parseSources("example.org", "10.0.0.1")
		}, "a, b, c image_sources"},
		"only a follower watches":  {func(s site) { s.conf["b"].SpecDir = "/x" }, "a spec_dir, b, c spec_dir"},
		"the leader differs":       {func(s site) { s.conf["a"].UploadQuota = new(int64) }, "a upload_quota, b, c"},
		"an older release":         {func(s site) { s.report["b"], s.info["b"].Keys = nil, nil }, "a, c"},
		"a member that is down":    {func(s site) { s.info["b"].Healthy, s.report["b"].Findings = false, key }, "a, c"},
		"a leader that is unknown": {func(s site) { s.report["a"], s.report["b"].Findings = nil, agent }, ""},
		"a follower's lack":        {func(s site) { s.report["b"].Findings = agent }, "a, b agent, c"},
		"the leader's lack too": {func(s site) {
			s.report["a"].Findings, s.report["b"].Findings = agent, agent
		}, "a agent, b agent, c"},
		"only the leader's lack": {func(s site) { s.report["a"].Findings = agent }, "a agent, b, c"},
		"a lack of all that are known": {func(s site) {
			s.report["a"].Findings, s.report["b"].Findings, s.report["c"] = agent, agent, nil
		}, "a, b"},
		"a key that isn't in use": {func(s site) { s.info["b"].Keys = []string{"k1", "k2"} }, "a, b, c"},
		"keys that differ": {func(s site) {
			s.info["b"].Keys, s.info["c"].Keys = nil, []string{"k2", "k1"}
		}, "a, b secrets key, c secrets key"},
		"the leader's key is wrong": {func(s site) {
			s.info["a"].Keys, s.report["a"].Findings = []string{"k2"}, key
		}, "a secrets key, b, c"},
		"hosts": {func(s site) {
			s.report["b"].Hosts = []HostFailure{{"host.down", "?"}}
			s.report["c"].Hosts = []HostFailure{{"host.up", "?"}}
		}, "a, b, c hosts"},
	} {
		if got := judge(c.change); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVariablesDifferByNameAndValue(t *testing.T) {
	key := seal.NewKey()
	of := func(entries ...string) string { return Variables(entries, key) }
	both := of("NOVAPLAN_VAR_a=hunter2", "NOVAPLAN_VAR_b=")
	if other := of("HOME=/x", "NOVAPLAN_VAR_b=", "NOVAPLAN_VAR_a=hunter2"); other != both ||
		strings.Contains(both, "hunter2") || of("HOME=/x") != absent {
		t.Errorf("equal variables are %q and %q, and none %q", both, other, of("HOME=/x"))
	}
	for _, other := range []string{of("NOVAPLAN_VAR_a=hunter2"), of("NOVAPLAN_VAR_a=other", "NOVAPLAN_VAR_b=")} {
		if other == both {
			t.Errorf("other variables are %q too", both)
		}
	}
}

func TestALongReportStillFits(t *testing.T) {
	r := Report{
		Findings: slices.Repeat([]Finding{{Line: strings.Repeat("<", maxLineBytes)}}, 50),
		Hosts:    slices.Repeat([]HostFailure{{Why: strings.Repeat("x", maxReasonBytes)}}, maxFailures),
	}
	if text := string(r.Encode()); len(text) > cluster.MaxReportBytes || !strings.Contains(text, `"why"`) {
		t.Errorf("%d bytes: %.100s", len(text), text)
	}
}

func TestEachProblemKeepsItsRemedy(t *testing.T) {
	var m member
	long := strings.Repeat("x", 2*maxLineBytes)
	for _, line := range []string{"no git\ninstall it", "no gpg\ninstall it", long + "\ncopy the key"} {
		m.report.Findings = append(m.report.Findings, Finding{Topic: "blocks", Line: shortenLine(line)})
	}
	got := listFindings(m, nil)
	if len(got) != 1 || !strings.HasPrefix(got[0].Problem, "no git; no gpg; xx") ||
		got[0].Remedy != "install it; also copy the key" {
		t.Errorf("got %q", got)
	}
}
