package lang

import (
	"context"
	"io/fs"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// wantAccepted wants Check to accept a valid folder's spec. load calls it for the folders of all tests.
func wantAccepted(t testing.TB, f *Folder) {
	t.Helper()
	if diags := Check(context.Background(), f.Spec, f.Catalog()); len(diags) > 0 {
		t.Errorf("Check refuses what Load has made of %s: %v", f.Dir, diags.Errs())
	}
}

//tier:race all
func TestCheckAcceptsExamples(t *testing.T) {
	fleet, _ := Load(t.Context(), "../../examples/stacks/fleet", Options{})
	whole, valid := fleet.Spec, 0
	opts := Options{Env: referenceEnv, Catalog: func() (*spec.Spec, error) { return stack.Catalog(whole), nil }}
	for _, root := range []string{"../../examples", "testdata/reference", "../hcltext/testdata"} {
		_ = filepath.WalkDir(root, func(dir string, e fs.DirEntry, err error) error {
			if err != nil || !e.IsDir() {
				return err
			}
			if f, diags := Load(t.Context(), dir, opts); !diags.HasErrors() {
				valid++
				before := specJSON(t, f)
				if wantAccepted(t, f); specJSON(t, f) != before {
					t.Errorf("Check has modified the spec of %s", dir)
				}
				if f.Spec.Tenant {
					whole = stack.Replace(whole, f.Spec)
				}
			}
			return nil
		})
	}
	if valid < 10 {
		t.Errorf("only %d folders were checked", valid)
	}
}

func TestEveryAttributeIsReplayed(t *testing.T) {
	var visit func(s *schema, typ reflect.Type)
	visit = func(s *schema, typ reflect.Type) {
		for _, f := range s.fields {
			if findGetter(typ, f.name) == nil && !slices.Contains(repeatFields, f) {
				t.Errorf("%s has no field %q in JSON: add it to storedNames or storedForms", typ, f.name)
			}
		}
		for _, b := range s.blocks {
			get := findGetter(typ, b.name)
			if get == nil {
				t.Fatalf("%s has no field %q in JSON: add it to storedNames or storedForms", typ, b.name)
			}
			inner := get(reflect.New(typ).Elem()).Type()
			if inner.Kind() != reflect.Struct {
				inner = inner.Elem()
			}
			visit(b.schema, inner)
		}
	}
	for _, k := range append(allKinds(), settingsTable, schedulerTable, migrationTable, fencingTable, quotaTable) {
		newValue, _ := reflect.TypeOf(k).Elem().FieldByName("newValue")
		visit(k.schema(), newValue.Type.Out(0))
	}
}

func TestCheckRefuses(t *testing.T) {
	var s *spec.Spec
	var in *spec.Instance
	nic := func(n spec.NIC) { n.Network = "network.lan"; in.NICs = []spec.NIC{n} }
	rules := func(n int, r spec.SecurityRule) {
		s.SecurityGroups = []spec.SecurityGroup{
			{Address: "security_group.g", Rules: slices.Repeat([]spec.SecurityRule{r}, n)},
		}
		in.SecurityGroups = []spec.Address{"security_group.g"}
	}
	for want, edit := range map[string]func(){
		"Too many rules":         func() { rules(151, spec.SecurityRule{Direction: spec.Ingress}) },
		"direction of a rule":    func() { rules(1, spec.SecurityRule{Direction: "up"}) },
		"value for ports":        func() { rules(1, spec.SecurityRule{Direction: spec.Egress, LastPort: 1}) },
		"value for cidr":         func() { rules(1, spec.SecurityRule{Direction: spec.Egress, CIDR: "10.0.0.1"}) },
		"value for icmp_type":    func() { rules(1, spec.SecurityRule{Direction: spec.Egress, ICMP: "256"}) },
		"flavor.b":               func() { rules(1, spec.SecurityRule{Direction: spec.Egress, Group: "flavor.b"}) },
		"pool.none":              func() { s.Quotas = []spec.Quota{{Stack: "a", Pools: []spec.Address{"pool.none"}}} },
		"this is -100":           func() { in.Backup = &spec.Backup{Interval: time.Hour, Keep: -100} },
		"this value of keep":     func() { in.Backup = &spec.Backup{Interval: time.Hour} },
		`"interval" is required`: func() { in.Backup = &spec.Backup{Keep: 1} },
		"can't be negative":      func() { s.Flavors[0].Disk = -1 },
		`"vcpus" is required`:    func() { s.Flavors[0].VCPUs = 0 },
		"ten years":              func() { in.TrashRetention = -1 },
		"host name":              func() { in.Name = "a\nb" },
		"Duplicate name":         func() { in.Name = "web-0" },
		"value for state":        func() { in.State = "asleep" },
		"64 KiB":                 func() { in.UserData.Sealed = make([]byte, spec.MaxUserData+sealingOverhead+1) },
		"multicast":              func() { nic(spec.NIC{MAC: "01:00:00:00:00:01"}) },
		"this value of mac":      func() { nic(spec.NIC{MAC: "52-54-00-00-00-01"}) },
		"isn't in 10.0.0.0/8":    func() { nic(spec.NIC{FixedIP: "192.0.2.1"}) },
		"port_security":          func() { nic(spec.NIC{PortSecurity: "false"}) },
		"can't name a NIC":       func() { nic(spec.NIC{Name: "<a>"}) },
		"Too many drives":        func() { in.CDROMs = make([]spec.CDROM, 5) },
		"flavor.none":            func() { in.Flavor = "flavor.none" },
		"reference to an image":  func() { in.Image = in.Flavor },
		"instance.none":          func() { in.SameHost = []spec.Address{"instance.none"} },
		"Cycle of depends_on":    func() { in.DependsOn = []spec.Address{in.Address} },
		"ignore_changes":         func() { in.Lifecycle.IgnoreChanges = []string{"colour"} },
		"such as instance.a":     func() { in.Address = "volume.web" },
		`"instance.web[00]"`:     func() { in.Address = "instance.web[00]" },
		"Invalid digest":         func() { s.Images[0].Digest = "sha256:../a" },
		"allocation_pool":        func() { s.Networks[0].PoolFirst = "" },
		"cpu_allocation_ratio":   func() { s.Hosts[0].Ratios.CPU = math.NaN() },
		"Unknown weigher":        func() { s.Scheduler.Multipliers = map[string]float64{"luck": 1} },
		"parallel_total":         func() { s.Migration.ParallelTotal = -1 },
		"Duplicate quota":        func() { s.Quotas = []spec.Quota{{Stack: "a"}, {Stack: "a"}} },
		"Invalid removal":        func() { s.Removed = []spec.Removed{{From: "flavor.small"}} },
		"Cycle of moves": func() {
			s.Moved = []spec.Moved{{From: "host.a", To: "host.b"}, {From: "host.b", To: "host.a"}}
		},
	} {
		s = mustLoad(t, oneFile(strings.Replace(benchHead, "1000", "1", 1)+countBlock(3)), Options{}).Spec
		in = &s.Instances[2]
		edit()
		if diags := Check(t.Context(), s, nil); !strings.Contains(diags.Error(), want) {
			t.Errorf("want %q, got %v", want, diags)
		}
	}
}

func TestCheckIsBounded(t *testing.T) {
	s := mustLoad(t, oneFile(benchHead+countBlock(100)), Options{}).Spec
	ctx, cancel := context.WithCancel(t.Context())
	if cancel(); !Check(ctx, s, nil).HasErrors() {
		t.Error("a spec passes although its check was cancelled")
	}
	s.Flavors = nil
	if len(Check(t.Context(), s, nil)) != maxReplayErrors {
		t.Errorf("want %d errors", maxReplayErrors)
	}
}

func TestLimitsOfTheTextPrecedeEvaluation(t *testing.T) {
	deep := strings.Repeat("[for a in [1] : ", 9) + "a" + strings.Repeat("]", 9)
	for name, text := range map[string]string{
		"z.np.hcl":      "locals { z = " + deep + " }",
		"y.np.hcl":      "locals { z = " + strings.Repeat("[", 300),
		"z.auto.npvars": "v = " + deep,
		"m/z.np.hcl":    "locals { z = " + deep + " }",
	} {
		f, diags := load(t, map[string]string{name: text, "read": "text", "m/a.np.hcl": "",
			"a.np.hcl": "locals { a = file(\"read\") }\nvariable \"v\" { default = 1 }\n" +
				"module \"m\" { source = \"./m\" }"}, Options{})
		if len(diags) != 1 || diags[0].Summary != "Limit exceeded" || f.Reads()[filepath.Join(f.Dir, "read")] != nil {
			t.Errorf("%s: want one error and no evaluation, got %v", name, diags.Errs())
		}
	}
}
