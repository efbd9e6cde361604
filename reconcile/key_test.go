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

// wantKey gives all instances a keypair, which is delivered to user unless that is "".
func (l *lab) wantKey(user, key string) {
	l.spec.Keypairs = []spec.Keypair{{Address: "keypair.me", Name: "me", PublicKey: key}}
	for i := range l.spec.Instances {
		l.spec.Instances[i].Keypair, l.spec.Instances[i].KeypairUser = "keypair.me", user
	}
}

func withKey(l *lab) { l.wantInstances(1); l.wantKey("", firstKey) }

// inKeyLab runs a test with a booted guest that has a backup.
func inKeyLab(t *testing.T, test func(l *lab, give func(string, ...string), check func(string, ...string))) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		withKey(l)
		l.keepBackups()
		l.apply()
		time.Sleep(time.Minute)
		h, uuid := l.world.OpenDirect("kvm1"), l.world.Truth().Domains[0].UUID
		test(l, func(user string, lines ...string) { l.must(h.AuthorizeKeys(l.t.Context(), uuid, user, lines)) },
			func(user string, want ...string) {
				t.Helper()
				if got, _ := h.AuthorizedKeys(l.t.Context(), uuid, user); !slices.Equal(got, want) {
					t.Errorf("%s has %q, want %q", user, got, want)
				}
			})
	})
}

func TestKeyReplacesOnlyOurs(t *testing.T) {
	inKeyLab(t, func(l *lab, give, check func(string, ...string)) {
		give("debian", firstKey+" renamed", colleague)
		give("root", `no-pty,command="echo no" `+firstKey, "ssh-rsa AAAAROOT")
		l.wantKey("debian", firstKey)
		if p := l.plan(); len(p.Operations) != 1 {
			t.Errorf("nothing shows that this user has the key of the first boot: %+v", p.Operations)
		}
		l.wantKey("debian", secondKey)
		l.apply()
		check("debian", colleague, secondKey)
		check("root", "ssh-rsa AAAAROOT")

		l.do(backUp)
		l.wantKey("ops", thirdKey)
		l.apply()
		check("debian", colleague)
		check("ops", thirdKey)

		give("debian", secondKey) // as the backup has it
		l.do(restoreLatest)
		check("debian", colleague)

		l.spec.Instances[0].Keypair = ""
		l.apply()
		check("ops")
		if p := l.plan(); len(p.Operations)+len(p.Outdated) > 0 {
			t.Errorf("still to do: %+v, outdated: %+v", p.Operations, p.Outdated)
		}
	})
}

// A backup from before a rebuild has the key of the earlier first boot.
func TestKeyOfAnEarlierRootDiskIsRemoved(t *testing.T) {
	inKeyLab(t, func(l *lab, give, check func(string, ...string)) {
		l.do(backUp)
		l.wantKey("", secondKey)
		l.apply()
		l.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		l.do(restoreLatest)
		time.Sleep(time.Minute)
		give("debian", firstKey)
		l.wantKey("debian", secondKey)
		l.apply()
		check("debian", secondKey)
	})
}

func TestKeyWithoutAgentGoesByRescue(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		l.world.SetFailingBoots("kvm1", 1)
		l.setPower(spec.Stopped)
		l.apply()
		l.setPower(spec.Running)
		l.wantKey("debian", secondKey)
		l.approve()
		time.Sleep(10 * time.Minute)
		if why := l.lastOperation(state.DeliverKey).Error; !strings.Contains(why, `state = "rescued"`) ||
			!strings.Contains(why, "remove keypair_user") || !strings.Contains(why, "ignore_changes = [keypair]") {
			t.Errorf("the error: %s", why)
		}
		l.setPower(spec.Rescued)
		l.apply()
		if _, drive := l.configDrive("kvm1"); !bytes.Contains(drive, []byte(secondKey)) {
			t.Error("the rescue system doesn't get the new key")
		}
		l.setPower(spec.Running)
		l.spec.Instances[0].KeypairUser, l.spec.Instances[0].Lifecycle.IgnoreChanges = "", []string{"keypair"}
		l.apply()
		if p := l.plan(); len(p.Operations)+len(p.Outdated) > 0 {
			t.Errorf("still to do: %+v, outdated: %+v", p.Operations, p.Outdated)
		}
	})
}

func TestUnusableKeyReplacesNone(t *testing.T) {
	inKeyLab(t, func(l *lab, give, check func(string, ...string)) {
		give("debian", firstKey)
		for _, key := range []string{secondKey[:60], `"` + secondKey + `"`, "kvm1 " + secondKey,
			"-----BEGIN CERTIFICATE----- AAAA -----END CERTIFICATE-----"} {
			l.wantKey("debian", key)
			if p := l.plan(); len(p.Operations) > 0 || len(p.Errors) != 1 {
				t.Errorf("with %s, the plan has %+v and the errors %+v", key, p.Operations, p.Errors)
			}
		}
		check("debian", firstKey)
	})
}

func TestKeyThatMovesToRootIsNotTurnedAway(t *testing.T) {
	inKeyLab(t, func(l *lab, give, check func(string, ...string)) {
		give("root", `command="echo 'Please login as the user debian'" `+firstKey)
		l.wantKey("debian", firstKey)
		l.apply()
		l.wantKey("ops", firstKey) // Both lists are equal for a moment, but no file is shared.
		l.apply()
		check("debian")
		check("ops", firstKey)
		l.wantKey("root", firstKey)
		l.apply()
		check("root", firstKey)
	})
}

func TestConfigDriveGetsTheDeliveredKey(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		checkDrive := func(want, gone string) {
			t.Helper()
			if _, drive := l.configDrive("kvm1"); !bytes.Contains(drive, []byte(want)) ||
				bytes.Contains(drive, []byte(gone)) {
				t.Errorf("the config drive lacks %s, or has %s", want, gone)
			}
		}
		l.wantKey("debian", secondKey)
		l.apply()
		checkDrive(secondKey, firstKey)
		l.wantKey("debian", firstKey)
		l.apply()
		checkDrive(firstKey, secondKey)
	})
}

func (l *lab) driveHas(text string) bool {
	_, drive := l.configDrive("kvm1")
	return bytes.Contains(drive, []byte(text))
}

var rebootVM = plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}

func TestStartWritesAKeyOnlyWhileItIsOwed(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		l.setPower(spec.Stopped)
		l.apply()
		heal := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		l.setPower(spec.Running)
		l.wantKey("debian", secondKey)
		l.apply()
		if op := l.lastOperation(state.StartUp); op.Phase != state.Done {
			t.Errorf("the key keeps the guest off: %s", op.Error)
		}
		heal()
		if l.apply(); !l.driveHas(secondKey) {
			t.Error("the next apply doesn't make up for the config drive")
		}
		l.spec.Instances[0].Metadata = map[string]string{"edit": "afterwards"}
		l.spec.Keypairs = []spec.Keypair{{Address: "keypair.me", Name: "me", PublicKey: secondKey + " afterwards"}}
		l.apply()
		if l.do(rebootVM); l.driveHas("afterwards") {
			t.Error("a later start has rewritten the config drive")
		}
	})
}

func TestKeyBringsNoEditedUserData(t *testing.T) {
	inKeyLab(t, func(l *lab, _, check func(string, ...string)) {
		l.spec.Instances[0].UserData = l.userData("#cloud-config\n# edited")
		l.wantKey("debian", secondKey)
		l.apply()
		l.do(rebootVM)
		if check("debian", secondKey); !l.driveHas(firstKey) {
			t.Error("the config drive was rewritten")
		}
	})
}

func TestUnusableKeyStaysOffTheConfigDrive(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		l.wantKey("", secondKey[:60])
		l.spec.Networks = slices.Clone(l.spec.Networks)
		l.spec.Networks[0].DNS = []string{"10.0.0.53"}
		l.apply()
		if p := l.plan(); !l.driveHas(firstKey) || len(p.Operations) > 0 {
			t.Errorf("an edit of its network doesn't wait: %+v", p.Operations)
		}
		l.spec.Instances[0].NICs = []spec.NIC{{Network: "network.lan"}, {Network: "network.lan"}}
		if p := l.plan(); len(p.Operations) > 0 || len(p.Errors) != 1 ||
			!strings.Contains(p.Errors[0].Summary, "log in") {
			t.Errorf("for another NIC, the plan has %+v and the errors %+v", p.Operations, p.Errors)
		}
		l.wantKey("", firstKey)
		if l.apply(); !l.driveHas("10.0.0.53") {
			t.Error("the edit doesn't arrive once the key is mended")
		}
	})
}

func TestStaleDriveGetsNoUnusableKey(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		l.deleteByHand("*-config-*")
		heal := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume"})
		l.apply()
		heal()
		if l.do(rebootVM); !l.only().StaleDrive || !l.driveHas(firstKey) {
			t.Fatalf("the start has not written a stale drive\n%s", l.dump())
		}
		l.wantKey("", secondKey[:60])
		l.apply()
		if l.do(rebootVM); !l.driveHas(firstKey) || l.lastOperation(state.Reboot).Phase != state.Done {
			t.Errorf("it has lost its key, or stays off\n%s", l.dump())
		}
	})
}

func TestRecoveryWritesNoUnusableKey(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		damaged := secondKey[:len(secondKey)-10]
		l.do(backUp)
		l.wantKey("", damaged)
		l.apply()
		l.must(l.openHost(1).DestroyDomain(t.Context(), l.only().UUID))
		l.deleteByHand("*-root*")
		if l.do(restoreLatest); l.lastOperation(state.Rebuild).Recovery == nil || !l.driveHas(firstKey) {
			t.Errorf("the restore hasn't kept the config drive\n%s", l.dump())
		}
		l.deleteByHand("*-config-*")
		if l.apply(); l.driveHas(damaged) || !l.driveHas(l.only().UUID) {
			t.Errorf("the new config drive is empty, or has the damaged key\n%s", l.dump())
		}
		if l.do(askVM(plan.AskRebuild)); !l.driveHas(damaged) {
			t.Error("a new system doesn't get the key of its block")
		}
	})
}

// Only the backup knows which keys the lost fleet had delivered.
func TestKeyOfABackupIsRemovedAtANewSite(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		old := newLab(t, 1, false)
		old.rec = cluster.NewMemoryFrom(state.State{}, time.Now)
		_, err := old.rec.Propose(t.Context(), state.Command{Bootstrap: &state.Bootstrap{
			ClusterID: "22222222-2222-4222-8222-222222222222", Fleet: "default", Mode: state.Sim, Level: state.Level,
		}})
		l.must(err)
		old.startController()
		defer old.kill()
		withKey(old)
		old.keepBackups()
		old.apply()
		old.wantKey("debian", secondKey)
		old.apply()
		old.do(backUp)
		l.apply()
		copyBackups(old, l, "daily")
		l.do(scanOf("daily"))

		withKey(l)
		l.wantKey("debian", thirdKey)
		l.restoreAll = &plan.RestoreAll{From: "daily"}
		l.approve()
		time.Sleep(10 * time.Minute)
		h := l.world.OpenDirect(l.only().Host.Label())
		want := old.only().WithKey(&state.DeliveredKey{}).Former
		got, _ := h.AuthorizedKeys(t.Context(), l.only().UUID, "debian")
		if has := l.only().DeliveredKey.Former; len(want) != 2 || !slices.Contains(has, want[0]) ||
			!slices.Contains(has, want[1]) || !slices.Equal(got, []string{thirdKey}) {
			t.Errorf("it has the keys %q, and has lost %v instead of %v", got, has, want)
		}
	})
}
