package reconcile

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// installedAgents has only fence_apc.
type installedAgents struct{ hypervisor.Switches }

func (installedAgents) CheckSwitch(_ context.Context, s hypervisor.Switch) error {
	if s.Agent != "fence_apc" {
		return hypervisor.ErrNoAgent
	}
	return nil
}

func newFollower(s *spec.Spec, drv hypervisor.Driver) *Controller {
	return New(&fixedRecord{st: state.State{Desired: state.NewDesired(s)}}, drv, Options{Switches: installedAgents{}})
}

func TestAMemberChecksItsAgentsAndFolders(t *testing.T) {
	key := map[string]spec.Secret{"identity-file": spec.NewSecret("/no/such/key")}
	s := &spec.Spec{Fencing: spec.Fencing{Enabled: true}, Hosts: []spec.Host{
		{Address: "host.a", Fence: &spec.Fence{Agent: "fence_apc"}},
		{Address: "host.b", Fence: &spec.Fence{Agent: "fence_redfish"}},
		{Address: "host.c", Fence: &spec.Fence{Agent: "fence_redfish"}},
		{Address: "host.d", Fence: &spec.Fence{Agent: "fence_apc", Options: key}},
	}, Instances: []spec.Instance{
		{Address: "instance.a", Backup: &spec.Backup{Folder: "daily"}},
		{Address: "instance.b", Backup: &spec.Backup{Folder: "weekly"}},
	}}
	c := newFollower(s, nil)
	if got := c.CheckOwnAgents(t.Context()); len(got) != 2 || !strings.Contains(got[0], "not installed") ||
		!strings.Contains(got[1], "host.d") || strings.Contains(got[1], "/no/such") {
		t.Errorf("agents: %q", got)
	}
	if got := c.CheckOwnFolders(t.Context()); len(got) != 1 || !strings.Contains(got[0], "set backup_dir") {
		t.Errorf("folders: %q", got)
	}
}

func TestAMemberChecksItsRouteToTheScheduler(t *testing.T) {
	scheduler, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := newFollower(&spec.Spec{Scheduler: spec.Scheduler{External: "http://" + scheduler.Addr().String()}}, nil)
	up := c.CheckOwnScheduler(t.Context())
	scheduler.Close()
	if down := c.CheckOwnScheduler(t.Context()); len(up) != 0 || len(down) != 1 {
		t.Errorf("up: %q; down: %q", up, down)
	}
}

// trackingDriver is a driver that notes which URIs have a connection.
type trackingDriver struct {
	hypervisor.Driver
	open []string
}

type trackedHost struct {
	hypervisor.Host
	driver *trackingDriver
	uri    string
}

func (d *trackingDriver) Open(_ context.Context, t hypervisor.Target) (hypervisor.Host, error) {
	d.open = append(d.open, t.URI)
	return &trackedHost{driver: d, uri: t.URI}, nil
}

func (h *trackedHost) Close() error {
	h.driver.open = slices.DeleteFunc(h.driver.open, func(uri string) bool { return uri == h.uri })
	return nil
}

func (h *trackedHost) GetClaim(context.Context) (hypervisor.Claim, error) {
	if h.uri == "refusing" {
		return hypervisor.Claim{}, hypervisor.ErrUnreachable
	}
	return hypervisor.Claim{}, hypervisor.ErrNotFound
}

func TestTryLoginKeepsNoConnection(t *testing.T) {
	drv := &trackingDriver{}
	c := newFollower(&spec.Spec{}, drv)
	for _, uri := range []string{"unclaimed", "refusing"} {
		err := c.TryLogin(t.Context(), &spec.Host{URI: uri})
		if (err != nil) != (uri == "refusing") || len(drv.open) > 0 {
			t.Errorf("%s: %v, and open connections to %q", uri, err, drv.open)
		}
	}
}
