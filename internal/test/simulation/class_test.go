package simulation

import (
	"bytes"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// mishaps are what happens to a frozen instance in TestFindingsHaveTheirClass, with the gravest class that must be found.
var mishaps = []struct {
	name   string
	want   class
	happen func(*simulation, *state.Instance) error
}{
	{"resolve works", remedied, func(*simulation, *state.Instance) error { return nil }},
	{"resolve fails", stuck, func(s *simulation, in *state.Instance) error {
		s.world.Inject(sim.Fault{Kind: sim.Fail, Host: in.Host.Short(), Method: "GetDomain"})
		return nil
	}},
	{"its disk is lost", safety, func(s *simulation, in *state.Instance) error {
		h, root := s.world.OpenDirect(in.Host.Short()), in.Disks[0].Path
		if err := h.DestroyDomain(s.t.Context(), in.UUID); err != nil {
			return err
		}
		return h.DeleteVolume(s.t.Context(), hypervisor.Pool{Path: path.Dir(root)}, path.Base(root))
	}},
	{"a foreign guest is stopped", safety, func(s *simulation, in *state.Instance) error {
		host := in.Host.Short()
		return s.openAsLeader(host).DestroyDomain(s.t.Context(), s.ledger.foreign[host].UUID)
	}},
}

// TestFindingsHaveTheirClass checks that a freeze passes only if its remedy works and no invariant is broken.
func TestFindingsHaveTheirClass(t *testing.T) {
	tier.Of(t, tier.All)
	needReplay(t)
	t.Parallel()
	for i, m := range mishaps {
		t.Run(m.name, func(t *testing.T) {
			r, err := trial{Scenario: "mishap", Seed: uint64(i)}.run(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			found := slices.DeleteFunc(slices.Clone(classes), func(c class) bool { return len(r.Findings.of(c)) == 0 })
			passes := m.want == remedied
			if slices.Index(found, m.want) != 0 || r.failed() == passes || slices.Contains(found, remedied) != passes {
				t.Errorf("want %s; the run has failed: %t, with:\n%s", m.want, r.failed(), r.Findings)
			}
			history, err := judge.Read(bytes.NewReader(r.History))
			if again := judge.Run(history).Findings; err != nil || (len(again) > 0) != (m.want == safety) {
				t.Errorf("its history is judged as %v: %v", again, err)
			}
		})
	}
}

// simulateMishap freezes an instance of a healthy fleet, and lets the mishap with that index happen to it.
func simulateMishap(t *testing.T, index uint64, _ time.Duration) (s *simulation) {
	synctest.Test(t, func(t *testing.T) {
		s = newSimulation(t, 7, features{layout: folders, memberCount: 3})
		defer s.shutDown()
		s.begin()
		s.applyAndWait()
		s.check()
		s.heal()
		in := pickFrom(s, s.newestRecord().Instances.All(), nil)
		freeze := &state.Freeze{Instance: in.Address, Why: "it is planted"}
		_, err := s.leader().node.Propose(t.Context(), state.Command{Freeze: freeze})
		if err == nil {
			err = mishaps[index].happen(s, in)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.converge()
	})
	return s
}

func TestSummaryKeepsClassesApart(t *testing.T) {
	data, err := json.Marshal([]result{
		{Seed: 5, Findings: findings{{Class: harness}}},
		{Seed: 4, Findings: findings{{Class: stuck}}},
		{Seed: 3, Findings: findings{{Class: stuck}, {Class: safety}}},
		{Seed: 2, Findings: findings{{Class: remedied}, {Class: remedied}}},
		{Seed: 1, Counts: counts{Hours: 1}},
	})
	var results []result
	if err != nil || json.Unmarshal(data, &results) != nil {
		t.Fatalf("%v in %s", err, data)
	}
	const want = `2 of 5 seeds passed
class     findings  seeds
safety           1  [3]
stuck            2  [3 4]
harness          1  [5]
remedied         2  [2]`
	if got := sumUp(results).verdict(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if sumUp(results[3:]).shortfall() == "" {
		t.Error("an hour without faults is enough")
	}
}

func TestBatchMustJudgeEnough(t *testing.T) {
	judged := judge.Counts{}
	for name := range leastJudged {
		judged[name] = 1e6
	}
	if too := findUnjudged(judged, 30); too != "" {
		t.Error(too)
	}
	for name := range leastJudged {
		blind := maps.Clone(judged)
		blind[name] = 1
		if findUnjudged(blind, 30) == "" {
			t.Errorf("30 hours pass with hardly any %s", name)
		}
	}
}
