package clients

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// TestEveryActionInEveryState follows check_instance_state in Nova's compute/api.py: an action is either refused with
// 409, or happens.
func TestEveryActionInEveryState(t *testing.T) {
	t.Parallel()
	admin := novaUser{cloudtest.Shared(t).NewAdmin(t, "states"), t, "2.1"}
	tiny := admin.idOf("flavors", "m1.tiny")
	bodies := map[string]string{
		"soft": `{"reboot": {"type": "SOFT"}}`, "hard": `{"reboot": {"type": "HARD"}}`,
		"rebuild": `{"rebuild": {"imageRef": "` + admin.idOf("images", "alpine") + `"}}`,
		"resize":  `{"resize": {"flavorRef": "` + admin.idOf("flavors", "m1.small") + `"}}`,
		"image":   `{"createImage": {"name": "copy"}}`, "live": `{"os-migrateLive": {}}`,
		"error": `{"os-resetState": {"state": "error"}}`, "active": `{"os-resetState": {"state": "active"}}`,
	}
	actions := strings.Fields(`os-start os-stop pause unpause suspend resume shelve unshelve rescue unrescue soft hard
		rebuild resize confirmResize revertResize migrate live image active`)
	const shelved, resized = "SHELVED_OFFLOADED", "VERIFY_RESIZE"
	type ends = map[string]string // the status after each action that is allowed
	for _, c := range []struct {
		by, status string
		ends       ends
	}{
		{"active", "ACTIVE", ends{
			"os-stop": "SHUTOFF", "pause": "PAUSED", "suspend": "SUSPENDED", "shelve": shelved, "rescue": "RESCUE",
			"soft": "ACTIVE", "hard": "ACTIVE", "rebuild": "ACTIVE", "resize": resized, "migrate": resized,
			"live": "ACTIVE", "image": "ACTIVE", "active": "ACTIVE",
		}},
		{"os-stop", "SHUTOFF", ends{
			"os-start": "ACTIVE", "shelve": shelved, "rescue": "RESCUE", "hard": "ACTIVE", "rebuild": "SHUTOFF",
			"resize": resized, "migrate": resized, "image": "SHUTOFF",
		}},
		{"pause", "PAUSED", ends{
			"unpause": "ACTIVE", "shelve": shelved, "hard": "ACTIVE", "live": "PAUSED", "image": "PAUSED",
		}},
		// Nova also allows a hard reboot.
		{"suspend", "SUSPENDED", ends{"resume": "ACTIVE", "shelve": shelved, "image": "SUSPENDED"}},
		{"rescue", "RESCUE", ends{"unrescue": "ACTIVE"}},
		{"shelve", shelved, ends{"unshelve": "ACTIVE"}},
		{"resize", resized, ends{"confirmResize": "ACTIVE", "revertResize": "ACTIVE"}},
		{"error", "ERROR", ends{
			"os-stop": "SHUTOFF", "hard": "ACTIVE", "rebuild": "ACTIVE", "rescue": "RESCUE", "active": "ACTIVE",
		}},
	} {
		t.Run(c.status, func(t *testing.T) {
			u, ids := novaUser{admin.User, t, "2.1"}, map[string]string{}
			body := func(action string) string { return cmp.Or(bodies[action], `{"`+action+`": null}`) }
			act := func(id, action string) {
				status := cmp.Or(map[string]int{"rescue": 200, "confirmResize": 204}[action], 202)
				u.do(status, actionOn(id), body(action))
			}
			for action := range c.ends {
				ids[action] = u.launch(202, tiny, "")
			}
			for _, id := range ids {
				u.await(id, "ACTIVE")
				act(id, c.by)
			}
			for action, id := range ids {
				u.await(id, c.status)
				for _, other := range actions {
					if c.ends[other] == "" {
						u.do(409, actionOn(id), body(other))
					}
				}
				act(id, action)
			}
			for action, id := range ids {
				u.checkOutcome(id, action, c.ends[action])
				u.do(204, "DELETE /servers/"+id, "")
			}
		})
	}
}

// checkOutcome waits for the end of a server's last action, which must have succeeded and left it with a status.
func (u novaUser) checkOutcome(id, action, status string) {
	u.t.Helper()
	var r cloudtest.Response
	cloudtest.Eventually(u.t, func() error {
		if r = u.do(200, "GET /servers/"+id, ""); r.Get("server", "OS-EXT-STS:task_state") != nil {
			return fmt.Errorf("%s goes on: %s", action, r.Body)
		}
		return nil
	})
	failure := u.do(200, "GET /servers/"+id+"/os-instance-actions", "").Text("instanceActions", 0, "message")
	if got := r.Text("server", "status"); got != status || failure != "" {
		u.t.Errorf("%s leaves it %s, want %s. %s", action, got, status, failure)
	}
}
