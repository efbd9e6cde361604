package login

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestAccountsOutliveTheUserData(t *testing.T) {
	const own = "#cloud-config\nusers:\n- name: ada\n  passwd: hunter2\n"
	s := &spec.Spec{Instances: []spec.Instance{
		{Address: "instance.a", Image: "image.debian"},
		{Address: "instance.b", Image: "image.debian", UserData: spec.NewSecret(own)},
		{Address: "instance.c", Image: "image.debian", Properties: map[string]string{adminUser: "ops"}},
		{Address: "instance.d", Image: "image.debian", State: spec.Rescued, RescueImage: "image.alpine"},
		{Address: "instance.e", Image: "image.debian"},
	}}
	text, err := json.Marshal(ReadAccounts(s))
	var kept Accounts
	if err != nil || json.Unmarshal(text, &kept) != nil || len(kept) != 4 || strings.Contains(string(text), "hunter2") {
		t.Fatalf("%v: %s", err, text)
	}
	for name, want := range map[string]string{
		"a": "debian", "b": "ada", "c": "ops", "d": "alpine", "e": "debian", "f": "",
	} {
		a := kept.Of("instance." + name)
		if got := a.User(a.Image(""), nil); got != want {
			t.Errorf("%s has the user %q, want %q", name, got, want)
		}
	}
}
