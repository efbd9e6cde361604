package clients

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// No action of a project's client ends the stop that the fleet has recorded for its locked server.
func TestFleetsStopHoldsAgainstClients(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u := novaUser{c.NewUser(t, "spammer"), t, "2.1"}
	id := u.launch(202, u.idOf("flavors", "m1.tiny"), "")
	u.await(id, "ACTIVE")
	u.do(202, actionOn(id), `{"lock": null}`)
	address := strings.Fields("spammer/" + strings.SplitN(c.Run(t, "status", "-all"), "\nspammer/", 2)[1])[0]
	c.Run(t, "stop", address, "-hard", "-despite-lock", "-auto-approve")
	u.await(id, "SHUTOFF")
	u.do(202, actionOn(id), `{"unlock": null}`)

	for _, step := range []struct{ body, status string }{
		{`{"rebuild": {"imageRef": "` + u.idOf("images", "alpine") + `"}}`, "SHUTOFF"},
		{`{"shelve": null}`, "SHELVED_OFFLOADED"},
		{`{"unshelve": null}`, "SHUTOFF"},
	} {
		u.do(202, actionOn(id), step.body)
		u.await(id, step.status)
	}
	for _, body := range []string{`{"os-start": null}`, `{"reboot": {"type": "HARD"}}`, `{"rescue": null}`} {
		if r := u.do(409, actionOn(id), body); !strings.Contains(string(r.Body), "whole fleet") {
			t.Errorf("%s is refused with %s", body, r.Body)
		}
	}

	novaUser{c.NewAdmin(t, "spammer"), t, "2.1"}.do(202, actionOn(id), `{"os-start": null}`)
	u.await(id, "ACTIVE")
	u.do(204, "DELETE /servers/"+id, "")
}
