package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

var sealedData = spec.Secret{HMAC: []byte("new"), Sealed: []byte("new")}

// offerCommit offers the fleet's spec as a commit of a followed branch.
func (f *fleet) offerCommit(commit string, auto planner.AutoApply) driftcontrol.Decision {
	f.t.Helper()
	wanted := f.copySpec()
	out, err := f.c.Offer(f.t.Context(), driftcontrol.Offer{
		Spec: &wanted, By: "test", Folder: "main", Commit: commit,
		Review: func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
			return &state.Provenance{Source: "main", Branch: "main"}, nil
		},
	}, planner.Policy{Auto: auto})
	if err != nil {
		f.t.Fatal(err)
	}
	return out
}

// An edit of guests that are being moved is judged as if they were idle, however often it is offered.
func TestEditsOfBusyGuestsCount(t *testing.T) {
	both := func(edit func(*spec.Instance)) func(*fleet, []int) {
		return func(f *fleet, moving []int) {
			for _, i := range moving {
				edit(&f.spec.Instances[i])
			}
		}
	}
	remove := func(f *fleet, moving []int) {
		for _, i := range slices.Backward(moving) {
			f.spec.Instances = slices.Delete(f.spec.Instances, i, i+1)
		}
	}
	rebuild := both(func(in *spec.Instance) { in.UserData, in.UserDataRebuildOnChange = sealedData, true })
	resize := func(f *fleet, moving []int) {
		big := f.spec.Flavors[0]
		big.Address, big.Name, big.VCPUs = "flavor.big", "big", big.VCPUs+1
		f.spec.Flavors = append(slices.Clone(f.spec.Flavors), big)
		both(func(in *spec.Instance) { in.Flavor = big.Address })(f, moving)
	}
	for name, c := range map[string]struct {
		edit func(*fleet, []int)
		auto planner.AutoApply
		why  string
	}{
		"removed, all":  {remove, planner.AutoAll, "2 of 4 instances would change"},
		"removed, safe": {remove, planner.AutoSafe, "2 instances would be terminated"},
		"rebuilt":       {rebuild, planner.AutoSafe, "2 instances would be rebuilt"},
		"resized":       {resize, planner.AutoAll, "2 of 4 instances would change"},
		"stopped": {both(func(in *spec.Instance) { in.State = spec.Stopped }), planner.AutoSafe,
			"2 instances would be interrupted"},
		"harmless": {both(func(in *spec.Instance) { in.Priority = 5 }), planner.AutoSafe, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.opts.Trace = func(state.Operation, string, operation.TracePoint) { time.Sleep(time.Second) }
				f.startController()
				defer f.kill()
				f.wantInstances(4)
				f.apply()
				var moving []int
				for i := range f.spec.Instances {
					in, _ := f.rec.State().Instances.Get(string(f.spec.Instances[i].Address))
					if in.Host == "host.kvm1" {
						moving = append(moving, i)
					}
				}
				f.setMode(1, spec.ModeDrain)
				f.offerCommit("drain", c.auto)
				time.Sleep(time.Second)
				c.edit(f, moving)
				for _, commit := range []string{"edit", "readme"} {
					out := f.offerCommit(commit, c.auto)
					why := strings.Join(out.WaitReasons, "; ")
					if (out.Waiting == "") != (c.why == "") || !strings.Contains(why, c.why) ||
						c.why != "" && len(out.Plan.Deferred()) != 2 {
						t.Fatalf("%s: plan %q waits because %q; deferred: %v", commit, out.Waiting, why,
							out.Plan.Deferred())
					}
				}
				time.Sleep(time.Hour)
				if on := f.runningByHost(); on["kvm2"] != 4 {
					t.Errorf("guests on %v\n%s", on, f.dump())
				}
			})
		})
	}
}

// A commit can give another spec after an upgrade, or on another member.
func TestCommitInForceHarmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		in := &f.spec.Instances[0]
		in.UserDataRebuildOnChange = true
		f.offerCommit("one", planner.AutoAll)
		time.Sleep(time.Hour)
		in.Priority = 1
		if out := f.offerCommit("one", planner.AutoAll); out.Waiting != "" {
			t.Errorf("a harmless difference waits: %q", out.WaitReasons)
		}
		in.UserData = sealedData
		out := f.offerCommit("one", planner.AutoAll)
		if !strings.Contains(strings.Join(out.WaitReasons, ""), "is applied already") {
			t.Errorf("the rebuild doesn't wait: %+v", out)
		}
		if out := f.offerCommit("two", planner.AutoAll); out.Waiting != "" {
			t.Errorf("a new commit waits: %q", out.WaitReasons)
		}
	})
}

func TestSameCommitUndoesNoOverride(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.offerCommit("one", planner.AutoAll)
		time.Sleep(time.Hour)
		f.spec.Instances[0].Priority = 1
		if _, err := f.c.Offer(t.Context(), driftcontrol.Offer{
			Spec: new(f.copySpec()), By: "ann", Folder: "/home/ann",
			Review: func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
				return &state.Provenance{Over: "main"}, nil
			},
		}, planner.Policy{}); err != nil {
			t.Fatal(err)
		}
		f.spec.Instances[0].Priority = 2
		out := f.offerCommit("one", planner.AutoAll)
		if !strings.Contains(strings.Join(out.WaitReasons, ""), "by ann") {
			t.Errorf("the override is taken back: %+v", out)
		}
	})
}

// An older version kept admin_pass in the metadata. Sealing it reverts nothing, however old the folder is.
func TestOfferThatSealsAPassword(t *testing.T) {
	for role, waits := range map[string]bool{"web": false, "db": true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			in, saved := &f.spec.Instances[0], time.Now()
			in.Metadata = map[string]string{"role": "web", spec.AdminPassKey: "secret"}
			time.Sleep(time.Minute)
			f.apply()
			wanted := f.copySpec()
			in = &wanted.Instances[0]
			in.Metadata, in.AdminPass = map[string]string{"role": role}, sealedData
			out, err := f.c.Offer(t.Context(),
				driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv", Saved: saved}, planner.Policy{})
			if err != nil || (out.Waiting != "") != waits {
				t.Errorf("role %s: %+v, %v", role, out, err)
			}
		})
	}
}
