package reconcile_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// onReinstalledHost makes a request after kvm1 has lost its domains and local files.
func onReinstalledHost(a plan.Ask) func(*lab) {
	return func(l *lab) {
		l.world.Reinstall("kvm1")
		l.world.Wipe("kvm1")
		ask(a)(l)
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
			killAtEach(t, s, func(l *lab) {
				l.checkSees("at the end", make([]sim.Data, 2))
				l.checkConvergedOnOldDisks()
			})
		})
	}
}

func TestRestoreOnAReinstalledHost(t *testing.T) {
	withEachGuest(t, func(l *lab, saved, newest []sim.Data) {
		l.world.Reinstall("kvm1")
		l.apply()
		l.checkSees("with the disks kept", newest)
		onReinstalledHost(restoreLatest)(l)
		l.apply()
		l.checkSees("after the restore", saved)
		l.checkConvergedOnOldDisks()
	})
}

// The keys in a guest's TPM may unlock a volume that has outlived its host's disks.
func TestRebuildOnAReinstalledHostKeepsTheFirmware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.uefi()
		l.spec.Images[0].Properties[spec.PropertyTPMVersion] = "2.0"
		managedOnFirst(l)
		time.Sleep(10 * time.Minute)
		l.must(l.c.Housekeeping(l.t.Context()))
		variables, tpms := l.firmware(), l.tpms()
		onReinstalledHost(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})(l)
		l.apply()
		l.checkFirmwareKept(variables)
		l.checkTPMsKept(tpms)
	})
}

func TestRecoveryUnderFaults(t *testing.T) {
	for _, method := range []string{"CreateVolume", "UploadVolume", "DefineDomain", "StartDomain"} {
		for _, fault := range []string{"fail kvm1 %s x1", "lose kvm1 %s x3", "late kvm1 %s 1m x1"} {
			t.Run(fmt.Sprintf(fault, method), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 2, false)
					l.startController()
					defer l.kill()
					managedOnFirst(l)
					saved := l.writeAll(1)
					l.do(backUp)
					onReinstalledHost(restoreLatest)(l)
					l.must(l.world.Do(fmt.Sprintf(fault, method)))
					l.apply()
					time.Sleep(5 * time.Minute)
					if l.world.ClearFaults(""); len(l.world.TriggeredFaults()) == 0 {
						t.Fatal("the fault wasn't met")
					}
					if l.runningTotal() == 0 {
						l.do(restoreLatest)
					}
					l.checkSees("after the restore", saved)
				})
			})
		}
	}
}

func TestAnUnfencedHostIsNotSuspectForItsTimeOff(t *testing.T) {
	withFencing(t, nil, func(l *lab) {
		l.world.SetCondition("kvm1", sim.Down)
		time.Sleep(10*time.Minute + time.Second)
		l.wantStage(state.HostFenced, "")
		l.must(l.c.Unfence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", By: "ann"}))
		l.must(l.world.Do("delay kvm1 GetClaim 3s"))
		for range 60 {
			l.wantStage(state.HostUp, "")
			time.Sleep(time.Second)
		}
	})
}

func TestSilenceAtANewAddressIsNoReasonToFence(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(3)
		l.apply()
		want := func(text, never string) {
			t.Helper()
			if said := fmt.Sprint(l.plan().Warnings); !strings.Contains(said, text) || strings.Contains(said, never) {
				t.Errorf("want %q without %q: %s", text, never, said)
			}
		}
		l.spec.Hosts[0].URI = "sim://new"
		l.world.SetCondition("new", sim.Cut)
		if changes := fmt.Sprint(l.plan().Changes); !strings.Contains(changes, "sim://new") {
			t.Errorf("the plan shows %s", changes)
		}
		for range 2 { // Before and after it is applied.
			want("Its address has changed", "fence")
			l.apply()
		}
		l.spec.Hosts[0].URI = "sim://kvm1"
		l.apply()
		l.world.SetCondition("kvm1", sim.Down)
		want("fence", "has changed")
	})
}

// The previous machine was only cut off, and its guests would write to Ceph again.
func TestANewMachineDoesNotEndTheBlocklistingOfTheOldOne(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.cutFirstHost()
		l.apply()
		l.spec.Hosts[0].URI = "sim://new"
		l.setMode(1, spec.ModeActive)
		settle := func() {
			l.tryToApply(time.Hour)
			l.t.Log(l.c.Housekeeping(l.t.Context()))
		}
		if settle(); !l.isFirstBlocklisted() {
			l.t.Fatal("the previous machine was let in")
		}
		l.world.SetCondition("kvm1", sim.Up)
		if err := l.c.Takeover(l.t.Context(), new(l.copySpec()), nil, "test"); err == nil {
			l.t.Fatal("it was replaced although it answers, and runs an evacuated guest")
		}
		l.world.SetCondition("kvm1", sim.Down)
		l.takeover()
		if settle(); l.isFirstBlocklisted() {
			l.t.Error(l.dump())
		}
	})
}

func TestANewMachineDoesNotCountAsTheReadingOfAHost(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.runningGuest()
		hosts := []spec.Address{"host.kvm1", "host.kvm2"}
		l.mustCommit(state.Command{Survey: &state.Survey{Unread: hosts}})
		for _, host := range hosts {
			l.world.Reinstall(host.Short())
			l.world.ReplaceBoard(host.Short())
		}
		l.tryToApply(time.Hour)
		for _, h := range l.rec.State().Hosts.All() {
			if slices.Contains(hosts, h.Address) && !h.Unread {
				t.Errorf("%s counts as read", h.Name)
			}
		}
	})
}

func TestAdviceRecoversRescuedAndUnconfirmedGuests(t *testing.T) {
	resize := func(l *lab) {
		l.growRevertibly()
		l.spec.Flavors[len(l.spec.Flavors)-1].Swap = 0 // The volume stays the second disk.
	}
	for _, c := range []struct {
		name, advice string
		enter        func(*lab)
	}{
		{"rescued", "restore", (*lab).rescue},
		{"rescued", "rebuild", (*lab).rescue},
		{"resized", "confirm restore", resize},
		{"resized", "confirm rebuild", resize},
		{"migrated", "restore revert", (*lab).migrateRevertibly},
		{"migrated", "rebuild revert", (*lab).migrateRevertibly},
	} {
		t.Run(c.name+" "+c.advice, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				l.volumes(1024, 0)
				l.applyOnFirst()
				want := make([]sim.Data, 2)
				if strings.Contains(c.advice, "restore") {
					l.keepBackups()
					want = l.writeAll(1)
					l.do(backUp)
				}
				if newest := l.writeAll(2); c.name == "migrated" {
					want[0] = newest[0]
				}
				c.enter(l)
				l.apply()
				l.world.Reinstall(l.only().Host.Short())
				l.world.Wipe(l.only().Host.Short())
				l.apply()
				var followed []string
				said := fmt.Sprint(l.plan().Warnings)
				for _, m := range regexp.MustCompile("`novaplan (\\w+)").FindAllStringSubmatch(said, -1) {
					followed = append(followed, m[1])
					l.do(map[string]plan.Ask{
						"restore": restoreLatest, "confirm": confirmAll, "revert": revertAll,
						"rebuild": {Action: plan.AskRebuild, Instance: "instance.vm"},
					}[m[1]])
				}
				if strings.Join(followed, " ") != c.advice {
					t.Errorf("the advice was %q", followed)
				}
				l.checkSees("after the advice", want)
				l.apply()
				l.checkPlanEmpty()
				l.checkDisksKept()
			})
		})
	}
}

func TestAdviceRevertsAResizeWhoseCopiesHaveSurvived(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.stoppedGuest()
		l.growRevertibly()
		l.apply()
		l.must(l.openHost(1).DeleteVolume(t.Context(), disk.HostPool(in.Pool), disk.NameOf(in.Disks[0].Path)))
		if said := fmt.Sprint(l.plan().Warnings); !strings.Contains(said, "lost, `novaplan revert") {
			t.Errorf("the advice is %s", said)
		}
		l.do(revertAll)
		l.checkGuestSees(in.Address, want)
	})
}

func TestAPreviousMachineThatDoesNotListItsGuestsIsNotReplaced(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.spec.Hosts[0].URI = "sim://new"
		for _, method := range []string{"GetDomain", "ListDomains"} {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: method})
		}
		err := l.c.Takeover(t.Context(), new(l.copySpec()), nil, "test")
		if !strings.Contains(fmt.Sprint(err), "doesn't say whether it still runs guests") {
			t.Fatal(err)
		}
		l.world.SetCondition("kvm1", sim.Down)
		l.takeover()
	})
}
