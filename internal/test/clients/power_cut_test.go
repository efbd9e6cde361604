package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestClientsRequestCutsThePower: as in Nova, a guest that ignores its power button loses its power after a minute.
func TestClientsRequestCutsThePower(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	c := cloudtest.Shared(t)
	u := c.NewAdmin(t, "deaf")
	ends := map[string]string{}
	for action, end := range map[string]string{
		`{"os-stop": null}`: "SHUTOFF", `{"reboot": {"type": "SOFT"}}`: "ACTIVE",
	} {
		id := bootServer(t, u, "")
		c.OnHosts(t, "deaf "+u.Do(t, 200, "GET"+serversAPI+id, "").Text("server", "OS-EXT-SRV-ATTR:host")+" "+id)
		u.Do(t, 202, "POST"+serversAPI+id+"/action", action)
		ends[id] = end
	}
	for id, end := range ends {
		if err := tooltest.Retry(time.Second, 5*time.Minute, func() error {
			r := u.Do(t, 200, "GET"+serversAPI+id, "")
			if r.Text("server", "status") != end || r.Get("server", "OS-EXT-STS:task_state") != nil {
				return fmt.Errorf("want %s: %s", end, r.Body)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	}
}
