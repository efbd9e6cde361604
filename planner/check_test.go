package planner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// checkedSpec returns three hosts with room for four instances each, n instances, and a blocking check.
func checkedSpec(t *testing.T, n int, mode, condition, message string) *spec.Spec {
	t.Helper()
	dir := t.TempDir()
	text := fmt.Sprintf(`
host "h" {
  for_each = toset(["a", "b", "c"])
  uri      = "sim://${each.key}"
  mode     = each.key == "a" ? %q : "active"
  capacity { ram = "4GiB" }
  reserved_host_memory = 0
}
scheduler { ram_allocation_ratio = 1 }
pool "p" { path = "/p" }
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
  disk  = 1
}
image "i" { source = "https://example.org/i.qcow2" }
network "lan" {
  bridge = "br0"
  cidr   = "10.0.0.0/24"
  allocation_pool = ["10.0.0.10", "10.0.0.99"]
}
instance "web" {
  count  = %d
  flavor = flavor.s
  image  = image.i
  nic { network = network.lan }
}
check "c" {
  on_failure = "block"
  assert {
    condition     = %s
    error_message = "%s"
  }
}`, mode, n, condition, message)
	if err := os.WriteFile(filepath.Join(dir, "a.np.hcl"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		t.Fatal(diags.Errs())
	}
	return f.Spec
}

func TestChecksReadTheOutcome(t *testing.T) {
	first := checkedSpec(t, 3, "active", "true", "")
	w := newTestFleet(t, first)
	w.converge(first)
	for _, c := range []struct {
		n                   int
		mode, message, want string
	}{
		{3, "active", "${plan.headroom.s.free} ${plan.headroom.s.one_host_lost} ${plan.create}", "9 5 0"},
		{5, "active", "${plan.headroom.s.free} ${plan.headroom.s.one_host_lost} ${plan.create}", "7 3 2"},
		{3, "drain", "${plan.headroom.s.free} ${plan.headroom.s.one_host_lost} ${plan.migrate}", "5 1 1"},
		{3, "drain", "${plan.hosts.a.instances} ${contains(instance.web[*].host.name, \"a\")}", "0 false"},
		{4, "active", "${instance.web[0].nic[0].fixed_ip} ${instance.web[3].nic[0].fixed_ip}", "10.0.0.10 10.0.0.13"},
		{4, "active", "${length(distinct(instance.web[*].host))} ${plan.terminate}", "3 0"},
		{1, "active", "${{ for i in instance.web : i.name => i.flavor.ram }[\"web-0\"]} ${plan.terminate}", "1024 2"},
		{0, "active", "${length(flatten(concat([instance.web], [[1]])))} in all", "1 in all"},
	} {
		m := w.plan(checkedSpec(t, c.n, c.mode, "false", c.message), plan.Options{}).Blocked()
		if m == nil || m.Code != plan.CodeCheck || m.Summary != "check.c failed: "+c.want {
			t.Errorf("%d, %s: %s: want %s, got %+v", c.n, c.mode, c.message, c.want, m)
		}
	}
}

func TestChecksBlockOnlyProposals(t *testing.T) {
	s := checkedSpec(t, 2, "active", "plan.create == 2", "x")
	w := newTestFleet(t, s)
	w.approve(s, plan.Options{})
	w.run()
	reboot := plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.web[0]"}}}
	for name, p := range map[string]*plan.Plan{
		"repair": w.replan(), "destroy": w.plan(s, plan.Options{Destroy: true}), "reboot": w.plan(s, reboot),
	} {
		if len(p.Errors) > 0 {
			t.Errorf("%s: %+v", name, p.Errors)
		}
	}
	for _, o := range []plan.Options{{}, {AllowPartial: true}, {Unasked: true}, {Target: []spec.Address{"instance.web[0]"}}} {
		if w.plan(s, o).Blocked() == nil {
			t.Errorf("%+v gets past the check", o)
		}
	}
	for want, broken := range map[string]*spec.Spec{
		"an index into": checkedSpec(t, 2, "active", `instance.web[2].name != ""`, "x"),
		"malformed": edit(s, func(s *spec.Spec) {
			s.Checks = []spec.Check{{Address: "check.c", Blocks: true, Asserts: []spec.Assert{{}}}}
		}),
	} {
		if m := w.plan(broken, plan.Options{}).Blocked(); m == nil || !strings.Contains(m.Summary, want) {
			t.Errorf("want %q: %+v", want, m)
		}
	}
}
