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
	c := cloudtest.Start(t, cloudtest.Fleet)
	u := c.NewAdmin(t, "deaf")
	stopped, rebooted := bootServer(t, u, ""), bootServer(t, u, "")
	deafen := func(id string) string {
		return "deaf " + u.Do(t, 200, "GET"+serversAPI+id, "").Text("server", "OS-EXT-SRV-ATTR:host") + " " + id
	}
	c.RestartWithFaults(t, deafen(stopped)+"; "+deafen(rebooted))
	u.Do(t, 202, "POST"+serversAPI+stopped+"/action", `{"os-stop": null}`)
	u.Do(t, 202, "POST"+serversAPI+rebooted+"/action", `{"reboot": {"type": "SOFT"}}`)
	ends := map[string]string{stopped: "SHUTOFF", rebooted: "ACTIVE"}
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
