package state

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestAccessKeysBelongToTheirToken(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 0))
	put := func(id, stack, sealed string, reseal bool) Command {
		secret := spec.Secret{HMAC: []byte("sum"), Sealed: []byte(sealed)}
		return Command{PutAccessKey: &PutAccessKey{ID: id, Secret: secret, Stack: stack, Reseal: reseal}}
	}
	id := AccessKeyID("aa", "FIRST1")
	m.mustRefuse(NotReady, put(id, "shop", "old", false))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelClients}})
	m.mustRefuse(Unknown, put(id, "shop", "old", false))
	token := createTokenCommand("aa", Operator)
	token.Tenant = "shop"
	m.must(Command{CreateToken: token})
	m.mustRefuse(Invalid, put(id, "lab", "old", false))
	m.mustRefuse(Invalid, put(id, "shop", "", false))
	m.must(put(id, "shop", "old", false))
	m.mustRefuse(Invalid, put(id, "shop", "other", false))
	before := m.st
	m.must(put(id, "", "new", true))
	old, _ := before.AccessKey(id)
	if key, _ := m.st.AccessKey(id); string(key.Secret.Sealed) != "new" || key.Stack != "shop" ||
		string(old.Secret.Sealed) != "old" {
		t.Errorf("resealed: %+v, and in the record before: %+v", key, old)
	}
	for i := 1; i < MaxAccessKeys; i++ {
		m.must(put(AccessKeyID("aa", fmt.Sprintf("%06d", i)), "shop", "s", false))
	}
	m.mustRefuse(LimitReached, put(AccessKeyID("aa", "LAST00"), "shop", "s", false))
	m.must(Command{RevokeAccessKey: &RevokeAccessKey{ID: id}})
	m.mustRefuse(Unknown, put(id, "", "newer", true))
	if n := len(m.st.LiveAccessKeys(m.now)); n != MaxAccessKeys-1 {
		t.Errorf("%d keys are left", n)
	}
	m.must(Command{RevokeToken: &RevokeToken{ID: "aa"}})
	m.mustRefuse(WrongPhase, put(id, "shop", "s", false))
	if n := len(m.st.LiveAccessKeys(m.now)); n != 0 {
		t.Errorf("%d keys outlive their token", n)
	}
}
