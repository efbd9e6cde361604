package reconcile_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// onReinstalledHost makes a request after kvm1 has lost its domains and local files.
func onReinstalledHost(a plan.Ask) func(*fleet) {
	return func(f *fleet) {
		f.world.Reinstall("kvm1")
		f.world.Wipe("kvm1")
		ask(a)(f)
	}
}

var recovering = []scenario{
	{"restore after a reinstallation", false, backedUpTwice, onReinstalledHost(restoreLatest), 1},
	{"rebuild after a reinstallation", false, withBackups,
		onReinstalledHost(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"}), 1},
}

func TestKillAtEachStepOfRecoveries(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range recovering {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, func(f *fleet) {
				f.checkSees("at the end", make([]sim.Data, 2))
				f.checkConvergedOnOldDisks()
			})
		})
	}
}

func TestRestoreOnAReinstalledHost(t *testing.T) {
	withEachGuest(t, func(f *fleet, saved, newest []sim.Data) {
		f.world.Reinstall("kvm1")
		f.apply()
		f.checkSees("with the disks kept", newest)
		onReinstalledHost(restoreLatest)(f)
		f.apply()
		f.checkSees("after the restore", saved)
		f.checkConvergedOnOldDisks()
	})
}

// The keys in a guest's TPM may unlock a volume that has outlived its host's disks.
func TestAGuestOnASharedVolumeSurvivesAReinstallation(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.share", Name: "share", Type: spec.PoolDir, Path: "/srv/share", Shared: true})
		f.bootFromVolumes()
		f.spec.Instances, f.spec.Volumes = f.spec.Instances[:1], f.spec.Volumes[:1]
		f.spec.Volumes[0].Pool = "pool.share"
		f.applyOnFirst()
		written := f.writeAll(1)
		f.world.Reinstall("kvm1")
		f.world.Wipe("kvm1") // That takes only its config drive.
		f.apply()
		f.checkSees("after the reinstallation", written)
		f.checkPlanEmpty()
	})
}

func TestAHostIsReinstalledWhileDisksMove(t *testing.T) {
	for _, step := range []string{"switch", "stamp", "clean"} {
		for _, isWiped := range []bool{false, true} {
			t.Run(fmt.Sprint(step, "/wiped=", isWiped), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { reinstallInMove(t, step, isWiped) })
			})
		}
	}
}

func reinstallInMove(t *testing.T, step string, isWiped bool) {
	f := newFleet(t, 2, false)
	reinstall := sync.OnceFunc(func() {
		if f.world.Reinstall("kvm1"); isWiped {
			f.world.Wipe("kvm1")
		}
	})
	f.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
		if op.Action == state.MoveDisks && at == step && when == operation.Before {
			reinstall()
		}
	}
	f.startController()
	defer f.kill()
	in, written := f.stoppedGuest()
	f.spec.Instances[0].Pool = "pool.b"
	f.apply()
	f.apply()
	time.Sleep(time.Hour)
	if f.only().Phase == state.Frozen {
		f.resolve(in.Address, "")
	}
	if op := f.rec.State().Busy(in.Address); op != nil {
		t.Fatalf("the move is still open:\n%s", f.dump())
	}
	if f.setPower(spec.Running); isWiped {
		f.apply()
		f.do(plan.Ask{Action: plan.AskRebuild, Instance: in.Address})
		written = sim.Data{}
	}
	f.apply()
	f.checkSees("at the end", []sim.Data{written})
	f.checkPlanEmpty()
}

func TestRebuildOnAReinstalledHostKeepsTheFirmware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.uefi()
		f.spec.Images[0].Properties[spec.PropertyTPMVersion] = "2.0"
		managedOnFirst(f)
		time.Sleep(10 * time.Minute)
		f.must(f.c.Housekeeping(f.t.Context()))
		variables, tpms := f.firmware(), f.tpms()
		onReinstalledHost(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})(f)
		f.apply()
		f.checkFirmwareKept(variables)
		f.checkTPMsKept(tpms)
	})
}

func TestRecoveryUnderFaults(t *testing.T) {
	for _, method := range []string{"CreateVolume", "UploadVolume", "DefineDomain", "StartDomain"} {
		for _, fault := range []string{"fail kvm1 %s x1", "lose kvm1 %s x3", "late kvm1 %s 1m x1"} {
			t.Run(fmt.Sprintf(fault, method), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 2, false)
					f.startController()
					defer f.kill()
					managedOnFirst(f)
					saved := f.writeAll(1)
					f.do(backUp)
					onReinstalledHost(restoreLatest)(f)
					f.must(f.world.Do(fmt.Sprintf(fault, method)))
					f.apply()
					time.Sleep(5 * time.Minute)
					if f.world.ClearFaults(""); len(f.world.TriggeredFaults()) == 0 {
						t.Fatal("the fault wasn't met")
					}
					if f.runningTotal() == 0 {
						f.do(restoreLatest)
					}
					f.checkSees("after the restore", saved)
				})
			})
		}
	}
}

func TestAnUnfencedHostIsNotSuspectForItsTimeOff(t *testing.T) {
	withFencing(t, nil, func(f *fleet) {
		f.world.SetCondition("kvm1", sim.Down)
		time.Sleep(10*time.Minute + time.Second)
		f.wantStage(state.HostFenced, "")
		f.must(f.c.Unfence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", By: "ann"}))
		f.must(f.world.Do("delay kvm1 GetClaim 3s"))
		for range 60 {
			f.wantStage(state.HostUp, "")
			time.Sleep(time.Second)
		}
	})
}

func TestSilenceAtANewAddressIsNoReasonToFence(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(3)
		f.apply()
		want := func(text, never string) {
			t.Helper()
			if said := fmt.Sprint(f.plan().Warnings); !strings.Contains(said, text) || strings.Contains(said, never) {
				t.Errorf("want %q without %q: %s", text, never, said)
			}
		}
		f.spec.Hosts[0].URI = "sim://new"
		f.world.SetCondition("new", sim.Cut)
		if changes := fmt.Sprint(f.plan().Changes); !strings.Contains(changes, "sim://new") {
			t.Errorf("the plan shows %s", changes)
		}
		for range 2 { // Before and after it is applied.
			want("Its address has changed", "fence")
			f.apply()
		}
		f.spec.Hosts[0].URI = "sim://kvm1"
		f.apply()
		f.world.SetCondition("kvm1", sim.Down)
		want("fence", "has changed")
	})
}

// The previous machine was only cut off, and its guests would write to Ceph again.
func TestANewMachineDoesNotEndTheBlocklistingOfTheOldOne(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.cutFirstHost()
		f.apply()
		f.spec.Hosts[0].URI = "sim://new"
		f.setMode(1, spec.ModeActive)
		settle := func() {
			f.tryToApply(time.Hour)
			f.t.Log(f.c.Housekeeping(f.t.Context()))
		}
		if settle(); !f.isFirstBlocklisted() {
			f.t.Fatal("the previous machine was let in")
		}
		f.world.SetCondition("kvm1", sim.Up)
		if err := f.c.Takeover(f.t.Context(), new(f.copySpec()), nil, "test"); err == nil {
			f.t.Fatal("it was replaced although it answers, and runs an evacuated guest")
		}
		f.world.SetCondition("kvm1", sim.Down)
		f.takeover()
		if settle(); f.isFirstBlocklisted() {
			f.t.Error(f.dump())
		}
	})
}

func TestANewMachineDoesNotCountAsTheReadingOfAHost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.runningGuest()
		hosts := []spec.Address{"host.kvm1", "host.kvm2"}
		f.mustCommit(state.Command{Survey: &state.Survey{Unread: hosts}})
		for _, host := range hosts {
			f.world.Reinstall(host.Short())
			f.world.ReplaceBoard(host.Short())
		}
		f.tryToApply(time.Hour)
		for _, h := range f.rec.State().Hosts.All() {
			if slices.Contains(hosts, h.Address) && !h.Unread {
				t.Errorf("%s counts as read", h.Name)
			}
		}
	})
}

func TestAdviceRecoversRescuedAndUnconfirmedGuests(t *testing.T) {
	resize := func(f *fleet) {
		f.growRevertibly()
		f.spec.Flavors[len(f.spec.Flavors)-1].Swap = 0 // The volume stays the second disk.
	}
	for _, c := range []struct {
		name, advice string
		enter        func(*fleet)
	}{
		{"rescued", "restore", (*fleet).rescue},
		{"rescued", "rebuild", (*fleet).rescue},
		{"resized", "confirm restore", resize},
		{"resized", "confirm rebuild", resize},
		{"migrated", "restore revert", (*fleet).migrateRevertibly},
		{"migrated", "rebuild revert", (*fleet).migrateRevertibly},
	} {
		t.Run(c.name+" "+c.advice, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				f.volumes(1024, 0)
				f.applyOnFirst()
				want := make([]sim.Data, 2)
				if strings.Contains(c.advice, "restore") {
					f.keepBackups()
					want = f.writeAll(1)
					f.do(backUp)
				}
				if newest := f.writeAll(2); c.name == "migrated" {
					want[0] = newest[0]
				}
				c.enter(f)
				f.apply()
				f.world.Reinstall(f.only().Host.Short())
				f.world.Wipe(f.only().Host.Short())
				f.apply()
				var followed []string
				said := fmt.Sprint(f.plan().Warnings)
				for _, m := range regexp.MustCompile("`novaplan (\\w+)").FindAllStringSubmatch(said, -1) {
					followed = append(followed, m[1])
					f.do(map[string]plan.Ask{
						"restore": restoreLatest, "confirm": confirmAll, "revert": revertAll,
						"rebuild": {Action: plan.AskRebuild, Instance: "instance.vm"},
					}[m[1]])
				}
				if strings.Join(followed, " ") != c.advice {
					t.Errorf("the advice was %q", followed)
				}
				f.checkSees("after the advice", want)
				f.apply()
				f.checkPlanEmpty()
				f.checkDisksKept()
			})
		})
	}
}

func TestAdviceRevertsAResizeWhoseCopiesHaveSurvived(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.stoppedGuest()
		f.growRevertibly()
		f.apply()
		f.must(f.openHost(1).DeleteVolume(t.Context(), disk.HostPool(in.Pool), disk.NameOf(in.Disks[0].Path)))
		if said := fmt.Sprint(f.plan().Warnings); !strings.Contains(said, "lost, `novaplan revert") {
			t.Errorf("the advice is %s", said)
		}
		f.do(revertAll)
		f.checkGuestSees(in.Address, want)
	})
}

func TestAPreviousMachineThatDoesNotListItsGuestsIsNotReplaced(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.spec.Hosts[0].URI = "sim://new"
		for _, method := range []string{"GetDomain", "ListDomains"} {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: method})
		}
		err := f.c.Takeover(t.Context(), new(f.copySpec()), nil, "test")
		if !strings.Contains(fmt.Sprint(err), "doesn't say whether it still runs guests") {
			t.Fatal(err)
		}
		f.world.SetCondition("kvm1", sim.Down)
		f.takeover()
	})
}
