package reconcile_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var (
	firstKey, secondKey, thirdKey = publicKey(1), publicKey(2), publicKey(3)
	colleague                     = "ssh-rsa AAAAANN " + strings.Fields(firstKey)[1] // Its comment is no key.
)

func publicKey(n int) string {
	key := fmt.Appendf(nil, "\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20%32d", n)
	return "ssh-ed25519 " + base64.StdEncoding.EncodeToString(key) + " me"
}

func withKey(f *fleet) { f.wantInstances(1); f.wantKey("", firstKey) }

// inKeyFleet runs a test with a booted guest that has a backup.
func inKeyFleet(t *testing.T, test func(f *fleet, give func(string, ...string), check func(string, ...string))) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		withKey(f)
		f.keepBackups()
		f.apply()
		time.Sleep(time.Minute)
		h, uuid := f.world.OpenDirect("kvm1"), f.world.Truth().Domains[0].UUID
		test(f, func(user string, lines ...string) { f.must(h.AuthorizeKeys(f.t.Context(), uuid, user, lines)) },
			func(user string, want ...string) {
				t.Helper()
				if got, _ := h.AuthorizedKeys(f.t.Context(), uuid, user); !slices.Equal(got, want) {
					t.Errorf("%s has %q, want %q", user, got, want)
				}
			})
	})
}

func TestKeyReplacesOnlyOurs(t *testing.T) {
	inKeyFleet(t, func(f *fleet, give, check func(string, ...string)) {
		give("debian", firstKey+" renamed", colleague)
		give("root", `no-pty,command="echo no" `+firstKey, "ssh-rsa AAAAROOT")
		f.wantKey("debian", firstKey)
		if p := f.plan(); len(p.Operations) != 1 {
			t.Errorf("nothing shows that this user has the key of the first boot: %+v", p.Operations)
		}
		f.wantKey("debian", secondKey)
		f.apply()
		check("debian", colleague, secondKey)
		check("root", "ssh-rsa AAAAROOT")

		f.do(backUp)
		f.wantKey("ops", thirdKey)
		f.apply()
		check("debian", colleague)
		check("ops", thirdKey)

		give("debian", secondKey) // as the backup has it
		f.do(restoreLatest)
		check("debian", colleague)

		f.spec.Instances[0].Keypair = ""
		f.apply()
		check("ops")
		if p := f.plan(); len(p.Operations)+len(p.Outdated) > 0 {
			t.Errorf("still to do: %+v, outdated: %+v", p.Operations, p.Outdated)
		}
	})
}

// A backup from before a rebuild has the key of the earlier first boot.
func TestKeyOfAnEarlierRootDiskIsRemoved(t *testing.T) {
	inKeyFleet(t, func(f *fleet, give, check func(string, ...string)) {
		f.do(backUp)
		f.wantKey("", secondKey)
		f.apply()
		f.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		f.do(restoreLatest)
		time.Sleep(time.Minute)
		give("debian", firstKey)
		f.wantKey("debian", secondKey)
		f.apply()
		check("debian", secondKey)
	})
}

func TestKeyWithoutAgentGoesByRescue(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, _ func(string, ...string)) {
		f.world.SetFailingBoots("kvm1", 1)
		f.setPower(spec.Stopped)
		f.apply()
		f.setPower(spec.Running)
		f.wantKey("debian", secondKey)
		f.approve()
		time.Sleep(10 * time.Minute)
		if why := f.lastOperation(state.DeliverKey).Error; !strings.Contains(why, `state = "rescued"`) ||
			!strings.Contains(why, "remove keypair_user") || !strings.Contains(why, "ignore_changes = [keypair]") {
			t.Errorf("the error: %s", why)
		}
		f.setPower(spec.Rescued)
		f.apply()
		if _, drive := f.configDrive("kvm1"); !bytes.Contains(drive, []byte(secondKey)) {
			t.Error("the rescue system doesn't get the new key")
		}
		f.setPower(spec.Running)
		f.spec.Instances[0].KeypairUser, f.spec.Instances[0].Lifecycle.IgnoreChanges = "", []string{"keypair"}
		f.apply()
		if p := f.plan(); len(p.Operations)+len(p.Outdated) > 0 {
			t.Errorf("still to do: %+v, outdated: %+v", p.Operations, p.Outdated)
		}
	})
}

func TestUnusableKeyReplacesNone(t *testing.T) {
	inKeyFleet(t, func(f *fleet, give, check func(string, ...string)) {
		give("debian", firstKey)
		for _, key := range []string{secondKey[:60], `"` + secondKey + `"`, "kvm1 " + secondKey,
			"-----BEGIN CERTIFICATE----- AAAA -----END CERTIFICATE-----"} {
			f.wantKey("debian", key)
			if p := f.plan(); len(p.Operations) > 0 || len(p.Errors) != 1 {
				t.Errorf("with %s, the plan has %+v and the errors %+v", key, p.Operations, p.Errors)
			}
		}
		check("debian", firstKey)
	})
}

func TestKeyThatMovesToRootIsNotTurnedAway(t *testing.T) {
	inKeyFleet(t, func(f *fleet, give, check func(string, ...string)) {
		give("root", `command="echo 'Please login as the user debian'" `+firstKey)
		f.wantKey("debian", firstKey)
		f.apply()
		f.wantKey("ops", firstKey) // Both lists are equal for a moment, but no file is shared.
		f.apply()
		check("debian")
		check("ops", firstKey)
		f.wantKey("root", firstKey)
		f.apply()
		check("root", firstKey)
	})
}

func TestConfigDriveGetsTheDeliveredKey(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, _ func(string, ...string)) {
		checkDrive := func(want, gone string) {
			t.Helper()
			if _, drive := f.configDrive("kvm1"); !bytes.Contains(drive, []byte(want)) ||
				bytes.Contains(drive, []byte(gone)) {
				t.Errorf("the config drive lacks %s, or has %s", want, gone)
			}
		}
		f.wantKey("debian", secondKey)
		f.apply()
		checkDrive(secondKey, firstKey)
		f.wantKey("debian", firstKey)
		f.apply()
		checkDrive(firstKey, secondKey)
	})
}

func (f *fleet) driveHas(text string) bool {
	_, drive := f.configDrive("kvm1")
	return bytes.Contains(drive, []byte(text))
}

var rebootVM = plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}

func TestStartWritesAKeyOnlyWhileItIsOwed(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, _ func(string, ...string)) {
		f.setPower(spec.Stopped)
		f.apply()
		heal := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		f.setPower(spec.Running)
		f.wantKey("debian", secondKey)
		f.apply()
		if op := f.lastOperation(state.StartUp); op.Phase != state.Done {
			t.Errorf("the key keeps the guest off: %s", op.Error)
		}
		heal()
		if f.apply(); !f.driveHas(secondKey) {
			t.Error("the next apply doesn't make up for the config drive")
		}
		f.spec.Instances[0].Metadata = map[string]string{"edit": "afterwards"}
		f.spec.Keypairs = []spec.Keypair{{Address: "keypair.me", Name: "me", PublicKey: secondKey + " afterwards"}}
		f.apply()
		if f.do(rebootVM); f.driveHas("afterwards") {
			t.Error("a later start has rewritten the config drive")
		}
	})
}

func TestKeyBringsNoEditedUserData(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, check func(string, ...string)) {
		f.spec.Instances[0].UserData = f.userData("#cloud-config\n# edited")
		f.wantKey("debian", secondKey)
		f.apply()
		f.do(rebootVM)
		if check("debian", secondKey); !f.driveHas(firstKey) {
			t.Error("the config drive was rewritten")
		}
	})
}

func TestUnusableKeyStaysOffTheConfigDrive(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, _ func(string, ...string)) {
		f.wantKey("", secondKey[:60])
		f.spec.Networks = slices.Clone(f.spec.Networks)
		f.spec.Networks[0].DNS = []string{"10.0.0.53"}
		f.apply()
		if p := f.plan(); !f.driveHas(firstKey) || len(p.Operations) > 0 {
			t.Errorf("an edit of its network doesn't wait: %+v", p.Operations)
		}
		f.spec.Instances[0].NICs = []spec.NIC{{Network: "network.lan"}, {Network: "network.lan"}}
		if p := f.plan(); len(p.Operations) > 0 || len(p.Errors) != 1 ||
			!strings.Contains(p.Errors[0].Summary, "log in") {
			t.Errorf("for another NIC, the plan has %+v and the errors %+v", p.Operations, p.Errors)
		}
		f.wantKey("", firstKey)
		if f.apply(); !f.driveHas("10.0.0.53") {
			t.Error("the edit doesn't arrive once the key is mended")
		}
	})
}

func TestStaleDriveGetsNoUnusableKey(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, _ func(string, ...string)) {
		f.deleteByHand("*-config-*")
		heal := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		f.apply()
		heal()
		if f.do(rebootVM); !f.only().StaleDrive || !f.driveHas(firstKey) {
			t.Fatalf("the start has not written a stale drive\n%s", f.dump())
		}
		f.wantKey("", secondKey[:60])
		f.apply()
		if f.do(rebootVM); !f.driveHas(firstKey) || f.lastOperation(state.Reboot).Phase != state.Done {
			t.Errorf("it has lost its key, or stays off\n%s", f.dump())
		}
	})
}

func TestRecoveryWritesNoUnusableKey(t *testing.T) {
	inKeyFleet(t, func(f *fleet, _, _ func(string, ...string)) {
		damaged := secondKey[:len(secondKey)-10]
		f.do(backUp)
		f.wantKey("", damaged)
		f.apply()
		f.must(f.openHost(1).DestroyDomain(t.Context(), f.only().UUID))
		f.deleteByHand("*-root*")
		if f.do(restoreLatest); f.lastOperation(state.RebuildOrRestore).Recovery == nil || !f.driveHas(firstKey) {
			t.Errorf("the restore hasn't kept the config drive\n%s", f.dump())
		}
		f.deleteByHand("*-config-*")
		if f.apply(); f.driveHas(damaged) || !f.driveHas(f.only().UUID) {
			t.Errorf("the new config drive is empty, or has the damaged key\n%s", f.dump())
		}
		if f.do(askVM(plan.AskRebuild)); !f.driveHas(damaged) {
			t.Error("a new system doesn't get the key of its block")
		}
	})
}

// Only the backup knows which keys the lost fleet had delivered.
func TestKeyOfABackupIsRemovedAtANewSite(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		old := newFleet(t, 1, false)
		old.rec = cluster.NewMemoryFrom(state.State{}, time.Now)
		_, err := old.rec.Propose(t.Context(), state.Command{Bootstrap: &state.Bootstrap{
			ClusterID: "22222222-2222-4222-8222-222222222222", Fleet: "default", Mode: state.Sim, Level: state.Level,
		}})
		f.must(err)
		old.startController()
		defer old.kill()
		withKey(old)
		old.keepBackups()
		old.apply()
		old.wantKey("debian", secondKey)
		old.apply()
		old.do(backUp)
		f.apply()
		copyBackups(old, f, "daily")
		f.do(scanOf("daily"))

		withKey(f)
		f.wantKey("debian", thirdKey)
		f.restoreAll = &plan.RestoreAll{From: "daily"}
		f.approve()
		time.Sleep(10 * time.Minute)
		h := f.world.OpenDirect(f.only().Host.Label())
		want := old.only().WithKey(&state.DeliveredKey{}).Former
		got, _ := h.AuthorizedKeys(t.Context(), f.only().UUID, "debian")
		if has := f.only().DeliveredKey.Former; len(want) != 2 || !slices.Contains(has, want[0]) ||
			!slices.Contains(has, want[1]) || !slices.Equal(got, []string{thirdKey}) {
			t.Errorf("it has the keys %q, and has lost %v instead of %v", got, has, want)
		}
	})
}
