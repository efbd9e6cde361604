package placement

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// policyOf evaluates the body of a scheduler block.
func policyOf(t testing.TB, body string) spec.Scheduler {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.np.hcl"), []byte("scheduler {\n"+body+"\n}"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		t.Fatal(diags.Errs())
	}
	return f.Spec.Scheduler
}

func TestEvaluatedOncePerPairOfClasses(t *testing.T) {
	f := fleetLike(50, true)
	for i, h := range f.Hosts {
		h.Labels = map[string]string{"disk": []string{"ssd", "hdd"}[i%2], "unread": h.Name}
	}
	s := New(policyOf(t, `filter "same" { condition = request.metadata.disk == candidate.labels.disk }`))
	x := NewIndex(s, f)
	for n := range 100 {
		a, disk := spec.NewAddress("instance", "i").Index(n), []string{"ssd", "hdd"}[n%2]
		r := &Request{
			Instance: a, Size: state.Size{VCPUs: 1, MemoryMiB: int64(1 + n%5)},
			Wanted: &spec.Instance{Metadata: map[string]string{"disk": disk, "unread": string(a)}},
		}
		at := x.Pick(r)
		if at < 0 || f.Hosts[at].Labels["disk"] != disk {
			t.Fatalf("%s goes to host %d", a, at)
		}
		f.Put(at, r.Occupant())
	}
	if each := 4; s.own.steps != 2*2*each { // three terms and a comparison
		t.Errorf("%d steps for 2 classes of requests and 2 of hosts", s.own.steps)
	}
}

func TestBudgetOfAPlan(t *testing.T) {
	s := New(policyOf(t, `filter "few" { condition = candidate.instances < 9 }`))
	s.own.steps = maxPlanSteps - 1
	p := s.Best(fleetLike(3, true), &Request{Instance: "instance.i"})
	if failed := s.Failures(); len(failed) != 1 || !strings.Contains(failed[0].Problem, "steps for this plan") ||
		p.Rejections[0].Hosts != 2 {
		t.Errorf("failures %+v, rejections %+v", failed, p.Rejections)
	}
}

func TestReasons(t *testing.T) {
	for message, want := range map[string]string{
		`null`:                               `f: request.ram is 0, candidate.labels.x is null`,
		`"has ${candidate.labels.x}\u001b!"`: `f: has null !`,
		`"${candidate.labels.x + 1} left"`:   `is null (its error_message failed: candidate.labels.x is null, where`,
	} {
		s := New(policyOf(t, "filter \"f\" {\ncondition = request.ram > 1 || candidate.labels.x != null\n"+
			"error_message = "+message+"\n}"))
		p := s.Best(fleetLike(1, true), &Request{})
		if !strings.Contains(p.Nearest.Message, want) || len(s.Failures()) > 0 {
			t.Errorf("%s: %q, %v", message, p.Nearest.Message, s.Failures())
		}
	}
}

func TestBuiltInNamesAreReserved(t *testing.T) {
	// Specs of earlier releases may have rules of these names.
	late := []string{"pci", "pci_passthrough", "numa_topology"}
	for _, name := range slices.Concat(FilterNames(), WeigherNames()) {
		if !spec.IsBuiltInRule(name) && !slices.Contains(late, name) {
			t.Errorf("a spec could define %s again: add it to spec.IsBuiltInRule", name)
		}
	}
}
