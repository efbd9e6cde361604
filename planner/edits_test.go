package planner

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/filltest"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// effectsOf returns a plan without the lines that only record edited blocks.
func effectsOf(p *plan.Plan) *plan.Plan {
	rest := *p
	rest.Changes = slices.DeleteFunc(slices.Clone(p.Changes), func(ch plan.Change) bool { return ch.IsBlockEdit() })
	return &rest
}

func textExpr(text string) spec.Expr { return spec.Expr{{Op: spec.OpString, Text: text}} }

// filledSpec returns a fleet with one more block of each kind, in which every field is set.
func filledSpec() *spec.Spec {
	s, fleet := &spec.Spec{}, fleetSpec(2, inst("web", "small"))
	filltest.Fill(s)
	for field, list := range reflect.ValueOf(s).Elem().Fields() {
		if list.Kind() != reflect.Slice {
			continue
		}
		if a := list.Index(0).FieldByName("Address"); a.IsValid() {
			a.SetString(strings.ToLower(list.Type().Elem().Name()) + ".filled")
		}
		list.Set(reflect.AppendSlice(list, reflect.ValueOf(fleet).Elem().FieldByIndex(field.Index)))
	}
	s.Fleet, s.Stack, s.Tenant, s.Moved, s.Removed = fleet.Fleet, fleet.Stack, false, nil, nil
	s.Instances[0].Address, s.Instances = "instance.web", s.Instances[:1]
	s.Pools[0].Path, s.Quotas[0].Limits = spec.RBDPrefix+"x", map[spec.Resource]int64{spec.QuotaInstances: 1}
	s.Networks[0].SegmentationID = 7
	s.SecurityGroups[0].Rules[0].ICMP, s.Images[0].Written, s.Volumes[0].Written = "1", "", ""
	return s
}

// eachField calls visit for the fields that are reachable through pointers and the first elements of lists.
func eachField(path string, v reflect.Value, visit func(string, reflect.Value)) {
	switch v.Interface().(type) {
	case spec.Source, spec.Secret, spec.Expr:
		visit(path, v)
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for field, inner := range v.Fields() {
			eachField(path+"."+field.Name, inner, visit)
		}
	case reflect.Pointer:
		eachField(path, v.Elem(), visit)
	case reflect.Slice:
		if v.Len() > 0 {
			eachField(path, v.Index(0), visit)
		}
	default:
		visit(path, v)
	}
}

func alter(v reflect.Value) {
	switch p := v.Addr().Interface().(type) {
	case *spec.Source:
		p.Line++
	case *spec.Secret:
		p.HMAC = []byte("other")
	case *spec.Expr:
		*p = textExpr("other")
	case *spec.Sharing:
		*p = spec.Shared
	case *spec.PortSecurity:
		*p = spec.PortSecurityOn
	default:
		switch {
		case v.Kind() == reflect.String:
			v.SetString(v.String() + "2")
		case v.CanInt():
			v.SetInt(v.Int() + 1)
		default:
			v.SetZero()
		}
	}
}

func TestPlanShowsAnEditOfEveryField(t *testing.T) {
	start := fleetSpec(2, inst("web", "small"))
	w := newTestFleet(t, start)
	w.converge(start)
	w.st = w.st.Propose(filledSpec())
	shown := func(path string) string {
		s := filledSpec()
		s.Hosts[2].Mode = spec.ModeCordon // A plan that has nothing but errors isn't recorded.
		eachField("", reflect.ValueOf(s).Elem(), func(at string, v reflect.Value) {
			if at == path {
				alter(v)
			}
		})
		var text strings.Builder
		for _, ch := range w.plan(s, plan.Options{}).Changes {
			fmt.Fprintln(&text, ch.Address, ch.Action, ch.Attributes)
		}
		return text.String()
	}
	unedited := shown("")
	if unedited == "" {
		t.Fatalf("%+v", w.plan(filledSpec(), plan.Options{}).Errors)
	}
	eachField("", reflect.ValueOf(filledSpec()).Elem(), func(path string, v reflect.Value) {
		// Tenant selects the stack, Written is another spelling of Location, and Recipient follows from the key.
		if path == ".Tenant" || strings.HasSuffix(path, ".Written") || path == ".BackupKeys.Recipient" {
			return
		}
		isEdit := v.Type() != reflect.TypeFor[spec.Source]()
		if got := shown(path); (got != unedited) != isEdit || got == "" {
			t.Errorf("after an edit of %s the plan has:\n%s", path, got)
		}
	})
}

func protectedSpec() *spec.Spec {
	s := fleetSpec(2, inst("web", "small"))
	s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}}
	s.Volumes = []spec.Volume{{Address: "volume.v", Name: "v", Size: 1, Lifecycle: spec.Lifecycle{PreventDestroy: true}}}
	s.Checks = []spec.Check{{Address: "check.c", Blocks: true, Asserts: []spec.Assert{
		{Condition: spec.Expr{{Op: spec.OpTrue}}, Message: textExpr("no")},
	}}}
	s.Migration.NativeTLS, s.Fencing.Enabled, s.Scheduler.Survive = spec.TLSAlways, true, &spec.Survive{}
	s.Hosts[0].Fence, s.Hosts[0].PeerURI = &spec.Fence{Agent: "fence_ipmilan"}, "qemu+tls://a/system"
	in := &s.Instances[0]
	in.Group, in.Locked, in.TrashRetention, in.Lifecycle.PreventDestroy = "server_group.g", "payday", time.Hour, true
	in.Backup = &spec.Backup{Interval: time.Hour, Keep: 3}
	return s
}

func TestAllowingSetuidWeakens(t *testing.T) {
	with := func(allow bool) *spec.Spec {
		s := fleetSpec(1, inst("web", "small"))
		s.Instances[0].Devices = []spec.Device{{Name: "d", Folder: "/srv/a", AllowSetuid: allow}}
		return s
	}
	w := newTestFleet(t, with(false))
	w.converge(with(false))
	if why := Judge(w.plan(with(true), plan.Options{}), Policy{}).Why; !strings.Contains(strings.Join(why, " "), "weakened") {
		t.Errorf("it waits for %q", why)
	}
}

func TestOnlyWeakeningWaitsForApproval(t *testing.T) {
	for name, weaken := range map[string]func(*spec.Spec){
		"prevent_destroy": func(s *spec.Spec) { s.Instances[0].Lifecycle.PreventDestroy = false },
		"while ignoring": func(s *spec.Spec) {
			s.Instances[0].Lifecycle = spec.Lifecycle{IgnoreChanges: []string{"all"}}
		},
		"of a volume":   func(s *spec.Spec) { s.Volumes[0].Lifecycle.PreventDestroy = false },
		"lock":          func(s *spec.Spec) { s.Instances[0].Locked = "" },
		"trash":         func(s *spec.Spec) { s.Instances[0].TrashRetention = 0 },
		"no backups":    func(s *spec.Spec) { s.Instances[0].Backup = nil },
		"fewer backups": func(s *spec.Spec) { s.Instances[0].Backup.Keep = 1 },
		"no group":      func(s *spec.Spec) { s.Instances[0].Group = "" },
		"soft group":    func(s *spec.Spec) { s.Groups[0].Policy = spec.SoftAntiAffinity },
		"no check":      func(s *spec.Spec) { s.Checks = nil },
		"warning check": func(s *spec.Spec) { s.Checks[0].Blocks = false },
		"native_tls":    func(s *spec.Spec) { s.Migration.NativeTLS = "" },
		"peer_uri":      func(s *spec.Spec) { s.Hosts[0].PeerURI = "qemu+tcp://a/system" },
		"no_verify":     func(s *spec.Spec) { s.Hosts[0].PeerURI += "?no_verify=1" },
		"fencing":       func(s *spec.Spec) { s.Fencing.Enabled = false },
		"fence":         func(s *spec.Spec) { s.Hosts[0].Fence = nil },
		"survive":       func(s *spec.Spec) { s.Scheduler.Survive = nil },
	} {
		t.Run(name, func(t *testing.T) {
			start, strong, weak := fleetSpec(2, inst("web", "small")), protectedSpec(), protectedSpec()
			weaken(weak)
			w := newTestFleet(t, start)
			w.converge(start)
			w.st = w.st.Propose(strong)
			p := w.plan(weak, plan.Options{})
			if why := Judge(p, Policy{}).Why; len(why) != 1 || !strings.Contains(why[0], "weakened") {
				t.Errorf("it waits for %q: %+v", why, p.Changes)
			}
			if !Judge(p, Policy{Auto: AutoAll}).Auto {
				t.Error("it waits under every policy")
			}
			w.st = w.st.Propose(weak)
			p = w.plan(strong, plan.Options{})
			if !Judge(p, Policy{}).Auto || p.Empty() || isOnlyRoutine(p) {
				t.Errorf("the way back: %+v %+v", p.Changes, p.Errors)
			}
		})
	}
}

func TestIgnoreChangesHidesNoWeakening(t *testing.T) {
	start := fleetSpec(2, inst("web", "small"))
	w := newTestFleet(t, start)
	w.converge(start)
	w.st = w.st.Propose(protectedSpec())

	s := protectedSpec()
	s.Groups, s.Instances[0].Group, s.Instances[0].Lifecycle.IgnoreChanges = nil, "", []string{"group"}
	if p := w.plan(s, plan.Options{}); len(weakened(p)) != 1 {
		t.Errorf("the group is removed: %+v", p.Changes)
	}

	s = protectedSpec()
	s.Instances[0].TrashRetention, s.Instances[0].Lifecycle.IgnoreChanges = 0, []string{"trash_retention"}
	if p := w.plan(s, plan.Options{}); len(weakened(p)) != 0 {
		t.Errorf("trash_retention is ignored: %+v", p.Changes)
	}
	w.st = w.st.Propose(Propose(w.st, s, plan.Options{}).Whole())
	s = protectedSpec()
	s.Instances[0].TrashRetention = 0
	if p := w.plan(s, plan.Options{}); len(weakened(p)) != 1 {
		t.Errorf("trash_retention is no longer ignored: %+v", p.Changes)
	}
}
