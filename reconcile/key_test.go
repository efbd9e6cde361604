package reconcile_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// wantKey gives all instances a keypair, which is delivered to user unless that is "".
func (l *lab) wantKey(user, key string) {
	l.spec.Keypairs = []spec.Keypair{{Address: "keypair.me", Name: "me", PublicKey: key}}
	for i := range l.spec.Instances {
		l.spec.Instances[i].Keypair, l.spec.Instances[i].KeypairUser = "keypair.me", user
	}
}

func withKey(l *lab) { l.wantInstances(1); l.wantKey("", "ssh-ed25519 AAAAFIRST me") }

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
		give("debian", "ssh-ed25519 AAAAFIRST renamed", "ssh-rsa AAAAANN AAAAFIRST")
		give("root", `no-pty,command="echo no" ssh-ed25519 AAAAFIRST me`, "ssh-rsa AAAAROOT")
		l.wantKey("debian", "ssh-ed25519 AAAAFIRST me")
		if p := l.plan(); len(p.Operations) != 1 {
			t.Errorf("nothing shows that this user has the key of the first boot: %+v", p.Operations)
		}
		l.wantKey("debian", "ssh-ed25519 AAAASECOND me")
		l.apply()
		check("debian", "ssh-rsa AAAAANN AAAAFIRST", "ssh-ed25519 AAAASECOND me")
		check("root", "ssh-rsa AAAAROOT")

		l.do(backUp)
		l.wantKey("ops", "ssh-ed25519 AAAATHIRD me")
		l.apply()
		check("debian", "ssh-rsa AAAAANN AAAAFIRST")
		check("ops", "ssh-ed25519 AAAATHIRD me")

		l.do(restoreLatest)
		time.Sleep(time.Minute)
		give("debian", "ssh-ed25519 AAAASECOND me") // as the backup has it
		l.apply()
		check("debian", "ssh-rsa AAAAANN AAAAFIRST")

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
		l.wantKey("", "ssh-ed25519 AAAASECOND me")
		l.apply()
		l.do(planner.Ask{Action: planner.AskRebuild, Instance: "instance.vm"})
		l.do(restoreLatest)
		time.Sleep(time.Minute)
		give("debian", "ssh-ed25519 AAAAFIRST me")
		l.wantKey("debian", "ssh-ed25519 AAAASECOND me")
		l.apply()
		check("debian", "ssh-ed25519 AAAASECOND me")
	})
}

func TestKeyWithoutAgentGoesByRescue(t *testing.T) {
	inKeyLab(t, func(l *lab, _, _ func(string, ...string)) {
		l.world.SetFailingBoots("kvm1", 1)
		l.setPower(spec.Stopped)
		l.apply()
		l.setPower(spec.Running)
		l.wantKey("debian", "ssh-ed25519 AAAASECOND me")
		l.approve()
		time.Sleep(10 * time.Minute)
		if why := l.lastOperation(state.DeliverKey).Error; !strings.Contains(why, `state = "rescued"`) ||
			!strings.Contains(why, "remove keypair_user") || !strings.Contains(why, "ignore_changes = [keypair]") {
			t.Errorf("the error: %s", why)
		}
		l.setPower(spec.Rescued)
		l.apply()
		if _, drive := l.configDrive("kvm1"); !bytes.Contains(drive, []byte("SECOND")) {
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
