package clients

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/instanceactions"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/remoteconsoles"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/servers"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/tags"
	"github.com/gophercloud/gophercloud/v2/pagination"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// nova is a user with gophercloud's compute client.
type nova struct {
	*cloudtest.User
	t      *testing.T
	client *gophercloud.ServiceClient
}

func newNova(t *testing.T, u *cloudtest.User) nova {
	client := gopher(t, u, openstack.NewComputeV2)
	client.Microversion = "2.37"
	return nova{u, t, client}
}

// idOf returns the id of a flavor, an image or a network.
func (n nova) idOf(kind, name string) string {
	n.t.Helper()
	path := map[string]string{"flavors": "/compute/v2.1/", "images": "/image/v2/", "networks": "/network/v2.0/"}[kind]
	r := n.Do(n.t, 200, "GET "+path+kind, "")
	for i := 0; r.Get(kind, i) != nil; i++ {
		if r.Text(kind, i, "name") == name {
			return r.Text(kind, i, "id")
		}
	}
	n.t.Fatalf("no %s among %s", name, r.Body)
	return ""
}

func (n nova) ok(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n nova) refused(status int, text string, err error) {
	n.t.Helper()
	if !gophercloud.ResponseCodeIs(err, status) || !strings.Contains(err.Error(), text) {
		n.t.Errorf("got %v, want %d with %q", err, status, text)
	}
}

func (n nova) tryCreate(opts servers.CreateOpts, flavor string) (*servers.Server, error) {
	opts.FlavorRef, opts.ImageRef, opts.Networks = n.idOf("flavors", flavor), n.idOf("images", "debian"), "auto"
	return servers.Create(n.t.Context(), n.client, opts, nil).Extract()
}

func (n nova) create(name string) string {
	n.t.Helper()
	s, err := n.tryCreate(servers.CreateOpts{Name: name}, "m1.tiny")
	n.ok(err)
	return s.ID
}

// await waits until a server has a status and no task.
func (n nova) await(id, status string) (s *servers.Server) {
	n.t.Helper()
	cloudtest.Eventually(n.t, func() (err error) {
		if s, err = servers.Get(n.t.Context(), n.client, id).Extract(); err == nil && (s.Status != status ||
			s.TaskState != "") {
			return fmt.Errorf("%s is %s with task %q, want %s; fault %q", s.Name, s.Status, s.TaskState, status,
				s.Fault.Message)
		}
		return err
	})
	return s
}

func (n nova) delete(ids ...string) {
	n.t.Helper()
	for _, id := range ids {
		n.ok(servers.Delete(n.t.Context(), n.client, id).ExtractErr())
	}
	for _, id := range ids {
		cloudtest.Eventually(n.t, func() error {
			if err := servers.Get(n.t.Context(), n.client, id).Err; !gophercloud.ResponseCodeIs(err,
				http.StatusNotFound) {
				return fmt.Errorf("%s is still there: %v", id, err)
			}
			return nil
		})
	}
}

func TestLifeOfAServer(t *testing.T) {
	t.Parallel()
	n, ctx := newNova(t, cloudtest.Shared(t).NewAdmin(t, "life")), t.Context()
	made, err := n.tryCreate(servers.CreateOpts{
		Name: "Wéb ${1}", UserData: []byte("#cloud-config\n"), Metadata: map[string]string{"role": "front"},
		AvailabilityZone: "east",
	}, "m1.tiny")
	n.ok(err)
	id, c := made.ID, n.client
	s := n.await(id, "ACTIVE")
	if s.Name != "Wéb ${1}" || s.Metadata["role"] != "front" || s.AvailabilityZone != "east" ||
		s.Addresses["lan"] == nil ||
		s.PowerState != servers.RUNNING || s.Host == "" || s.LaunchedAt.IsZero() || s.UserID != n.ID {
		t.Errorf("%+v", s)
	}
	n.refused(409, "while it is in vm_state active", servers.Start(ctx, c, id).Err)
	resize := func(flavor string) error {
		return servers.Resize(ctx, c, id, servers.ResizeOpts{FlavorRef: n.idOf("flavors", flavor)}).Err
	}
	for i, step := range []struct {
		do     func() error
		status string
	}{
		{func() error { return servers.Stop(ctx, c, id).Err }, "SHUTOFF"},
		{func() error { return servers.Start(ctx, c, id).Err }, "ACTIVE"},
		{func() error { return servers.Pause(ctx, c, id).Err }, "PAUSED"},
		{func() error {
			return servers.Reboot(ctx, c, id, servers.RebootOpts{Type: servers.HardReboot}).Err
		}, "ACTIVE"},
		{func() error { return servers.Suspend(ctx, c, id).Err }, "SUSPENDED"},
		{func() error { return servers.Resume(ctx, c, id).Err }, "ACTIVE"},
		{func() error { return servers.Rescue(ctx, c, id, servers.RescueOpts{}).Err }, "RESCUE"},
		{func() error { return servers.Unrescue(ctx, c, id).Err }, "ACTIVE"},
		{func() error { return servers.Pause(ctx, c, id).Err }, "PAUSED"},
		{func() error { return servers.Shelve(ctx, c, id).Err }, "SHELVED_OFFLOADED"},
		{func() error { return servers.Unshelve(ctx, c, id, servers.UnshelveOpts{}).Err }, "ACTIVE"},
		{func() error { return resize("m1.small") }, "VERIFY_RESIZE"},
		{func() error { return servers.RevertResize(ctx, c, id).Err }, "ACTIVE"},
		{func() error { return resize("m1.small") }, "VERIFY_RESIZE"},
		{func() error { return servers.ConfirmResize(ctx, c, id).Err }, "ACTIVE"},
		{func() error { return resize("m1.huge") }, "ACTIVE"},
		{func() error { return servers.Migrate(ctx, c, id).Err }, "VERIFY_RESIZE"},
		{func() error { return servers.RevertResize(ctx, c, id).Err }, "ACTIVE"},
		{func() error { return servers.LiveMigrate(ctx, c, id, servers.LiveMigrateOpts{}).Err }, "ACTIVE"},
		{func() error {
			return servers.Rebuild(ctx, c, id, servers.RebuildOpts{ImageRef: n.idOf("images", "alpine"),
				Name: "anew"}).Err
		}, "ACTIVE"},
	} {
		t.Logf("step %d", i)
		n.ok(step.do())
		n.await(id, step.status)
	}
	if now := n.await(id, "ACTIVE"); now.Flavor["id"] != n.idOf("flavors", "m1.small") || now.Name != "anew" ||
		now.Image["id"] != n.idOf("images", "alpine") || fmt.Sprint(now.Addresses) != fmt.Sprint(s.Addresses) {
		t.Errorf("in the end: %+v", now)
	}
	n.refused(400, "resize disk down", resize("m1.tiny"))
	n.checkActions(id, "rebuild live-migration revertResize migrate resize! confirmResize resize revertResize resize "+
		"unshelve shelve pause unrescue rescue resume suspend reboot pause start stop create")
	n.delete(id)
}

// checkActions compares a server's actions, the newest first. One that failed ends in "!".
func (n nova) checkActions(id, want string) {
	n.t.Helper()
	pages, err := instanceactions.List(n.client, id, nil).AllPages(n.t.Context())
	n.ok(err)
	all, err := instanceactions.ExtractInstanceActions(pages)
	n.ok(err)
	var names []string
	for _, a := range all {
		if names = append(names, a.Action); a.Message != "" {
			names[len(names)-1] += "!"
		}
	}
	if got := strings.Join(names, " "); got != want {
		n.t.Errorf("actions: %s\nwant:    %s", got, want)
	}
	first, err := instanceactions.Get(n.t.Context(), n.client, id, all[len(all)-1].RequestID).Extract()
	if n.ok(err); first.Events == nil || (*first.Events)[0].Result != "Success" {
		n.t.Errorf("the first action: %+v", first)
	}
}

func TestWhatDescribesAServer(t *testing.T) {
	t.Parallel()
	n, ctx := newNova(t, cloudtest.Shared(t).NewUser(t, "describe")), t.Context()
	id, c := n.create("one"), n.client
	if s := n.await(id, "ACTIVE"); s.Host != "" || s.HostID == "" {
		t.Errorf("a project's user is told of host %q, id %q", s.Host, s.HostID)
	}
	n.ok(servers.Update(ctx, c, id, servers.UpdateOpts{Name: "two"}).Err)
	n.ok(servers.UpdateMetadata(ctx, c, id, servers.MetadataOpts{"a": "1", "b": "2"}).Err)
	n.ok(servers.DeleteMetadatum(ctx, c, id, "a").Err)
	n.refused(404, "not found", servers.DeleteMetadatum(ctx, c, id, "a").Err)
	n.ok(tags.ReplaceAll(ctx, c, id, tags.ReplaceAllOpts{Tags: []string{"x", "y"}}).Err)
	n.ok(tags.Delete(ctx, c, id, "x").Err)
	if s := n.await(id, "ACTIVE"); fmt.Sprint(s.Name, s.Metadata, *s.Tags) != "twomap[b:2] [y]" {
		t.Errorf("%q %v %v", s.Name, s.Metadata, *s.Tags)
	}
	n.ok(servers.Lock(ctx, c, id).Err)
	for _, err := range []error{
		servers.Stop(ctx, c, id).Err, servers.Delete(ctx, c, id).Err,
		servers.Reboot(ctx, c, id, servers.RebootOpts{Type: servers.SoftReboot}).Err,
		servers.UpdateMetadata(ctx, c, id, servers.MetadataOpts{"a": "1"}).Err,
	} {
		n.refused(409, "is locked", err)
	}
	n.ok(servers.Unlock(ctx, c, id).Err)
	admin := newNova(t, n.Cluster.NewAdmin(t, "admin"))
	n.ok(servers.Lock(ctx, admin.client, id).Err)
	n.refused(403, "by an admin", servers.Unlock(ctx, c, id).Err)
	n.ok(servers.Unlock(ctx, admin.client, id).Err)
	n.refused(403, "whole fleet", servers.Migrate(ctx, c, id).Err)

	console, err := remoteconsoles.Create(ctx, c, id, remoteconsoles.CreateOpts{Protocol: "vnc",
		Type: "novnc"}).Extract()
	n.ok(err)
	_, secret, _ := strings.Cut(strings.TrimPrefix(console.URL, n.URL+"/console.html"), "#")
	n.Do(t, 200, "POST /v1/session", fmt.Sprintf(`{"link": %q}`, secret))
	_, err = servers.ShowConsoleOutput(ctx, c, id, servers.ShowConsoleOutputOpts{Length: 5}).Extract()
	n.ok(err)
	n.delete(id)
}

func TestListsOfServers(t *testing.T) {
	t.Parallel()
	n, ctx := newNova(t, cloudtest.Shared(t).NewUser(t, "lists")), t.Context()
	ids := []string{n.create("web"), n.create("web"), n.create("db(1")}
	broken, err := n.tryCreate(servers.CreateOpts{Name: "big"}, "m1.huge")
	n.ok(err)
	if s := n.await(broken.ID, "ERROR"); !strings.HasPrefix(s.Fault.Message, "No valid host was found.") {
		t.Errorf("the fault: %+v", s.Fault)
	}
	for _, id := range ids {
		n.await(id, "ACTIVE")
	}
	n.ok(tags.Add(ctx, n.client, ids[0], "old").Err)
	for want, opts := range map[string]servers.ListOpts{
		"[big db(1 web web]":       {},
		"[big db(1] [web web]":     {Limit: 2},
		"[web] [web]":              {Name: "^w", Limit: 1},
		"[db(1]":                   {Name: "db(1"},
		"[big]":                    {Status: "error"},
		"[db(1 web web]":           {Flavor: n.idOf("flavors", "m1.tiny")},
		"[web]":                    {Tags: "old"},
		"[big db(1 web]":           {NotTags: "old"},
		"[db(1] [web] [web]":       {IP: `^10\.20\.`, Limit: 1},
		"":                         {ChangesSince: "2999-01-01T00:00:00Z"},
		"[big] [db(1] [web] [web]": {Limit: 1},
	} {
		var pages []string
		n.ok(servers.List(n.client, opts).EachPage(ctx, func(_ context.Context, page pagination.Page) (bool, error) {
			all, err := servers.ExtractServers(page)
			var names []string
			for _, s := range all {
				names = append(names, s.Name)
			}
			pages = append(pages, fmt.Sprint(names))
			return true, err
		}))
		if got := strings.Join(pages, " "); got != want {
			t.Errorf("%+v: %s, want %s", opts, got, want)
		}
	}
	if r := n.Do(t, 200, "GET /compute/v2.1/servers?sort_key=display_name&sort_dir=asc", ""); r.Text("servers", 1,
		"name") != "db(1" {
		t.Errorf("by name: %s", r.Body)
	}

	stranger, admin := n.Cluster.NewUser(t, "lists-too"), n.Cluster.NewAdmin(t, "admin")
	stranger.Do(t, 404, "GET /compute/v2.1/servers/"+ids[0], "")
	stranger.Do(t, 404, "DELETE /compute/v2.1/servers/"+ids[0], "")
	stranger.Do(t, 403, "GET /compute/v2.1/servers?all_tenants=True", "")
	stranger.Do(t, 401, "GET /compute/v2.1/servers", "", "X-Auth-Token", stranger.Token+".lists")
	if r := admin.Do(t, 200, "GET /compute/v2.1/servers?all_tenants=True", ""); !strings.Contains(string(r.Body),
		ids[0]) {
		t.Errorf("an admin's list: %s", r.Body)
	}
	viewer := n.Cluster.NewUserWith(t, "lists", "-role", "viewer", "-stack", "lists")
	viewer.Do(t, 200, "GET /compute/v2.1/servers/"+ids[0], "")
	for _, action := range []string{`{"os-stop": null}`, `{"reboot": {"type": "HARD"}}`,
		`{"os-getConsoleOutput": {}}`} {
		viewer.Do(t, 403, "POST /compute/v2.1/servers/"+ids[0]+"/action", action)
	}
	n.delete(slices.Concat(ids, []string{broken.ID})...)
}

func TestBadServersAreRefused(t *testing.T) {
	t.Parallel()
	n := newNova(t, cloudtest.Shared(t).NewUser(t, "limited"))
	good := fmt.Sprintf(`"name": "a", "flavorRef": %q, "imageRef": %q`, n.idOf("flavors", "m1.tiny"), n.idOf("images",
		"debian"))
	onLAN := `"networks": [{"uuid": "` + n.idOf("networks", "lan") + `", "fixed_ip": `
	for _, c := range []struct {
		fields, version string
		status          int
		fault, says     string
	}{
		{`"flavorRef": "m1.tiny"`, "2.1", 400, "badRequest", "Flavor m1.tiny could not be found"},
		{`"imageRef": "debian"`, "2.1", 400, "badRequest", "Image debian could not be found"},
		{`"colour": "red"`, "2.1", 400, "badRequest", "colour"},
		{`"name": ""`, "2.1", 400, "badRequest", "name"},
		{`"name": "\u001b[2J"`, "2.1", 400, "badRequest", "printable"},
		{`"name": 5`, "2.1", 400, "badRequest", "name"},
		{`"networks": "none"`, "2.36", 400, "badRequest", "2.37"},
		{`"name": "a"`, "2.37", 400, "badRequest", "'networks' is a required property"},
		{`"description": "d"`, "2.18", 400, "badRequest", "2.19"},
		{`"key_name": "nobody"`, "2.1", 400, "badRequest", "Keypair nobody"},
		{`"availability_zone": "south"`, "2.1", 400, "badRequest", "availability zone"},
		{`"availability_zone": "east:kvm-a"`, "2.1", 403, "forbidden", "whole fleet"},
		{`"user_data": "?"`, "2.1", 400, "badRequest", "base64"},
		{`"metadata": {"": "x"}`, "2.1", 400, "badRequest", "Metadata key"},
		{onLAN + `"192.0.2.1"}]`, "2.1", 400, "badRequest", "not a valid ip address"},
		{onLAN + `"10.20.0.1"}]`, "2.1", 400, "badRequest", "not a valid ip address"},
		{onLAN + `"10.20.128.53"}]`, "2.1", 400, "badRequest", "of a name server"},
		{`"min_count": 3, "max_count": 2`, "2.1", 400, "badRequest", "min_count"},
		{`"min_count": 3`, "2.1", 403, "forbidden", "Quota exceeded"},
		{`"min_count": 501`, "2.1", 400, "badRequest", "500 servers at most"},
		{`"min_count": 500, "description": "` + strings.Repeat("語", 255) + `"`, "2.19", 413, "overLimit", "fewer"},
		{`"personality": [{}]`, "2.1", 501, "notImplemented", "write_files"},
		{`"name": "` + strings.Repeat("x", 300<<10) + `"`, "2.1", 413, "overLimit", ""},
	} {
		r := n.Try(t, "POST /compute/v2.1/servers", `{"server": {`+good+", "+c.fields+"}}", at(c.version)...)
		if r.Status != c.status || r.Get(c.fault, "code") != float64(c.status) ||
			!strings.Contains(r.Text(c.fault, "message"), c.says) {
			t.Errorf("%.60s: %d %s", c.fields, r.Status, r.Body)
		}
	}
	n.Do(t, 400, "POST /compute/v2.1/servers", `{"server": `)
	n.Do(t, 405, "PATCH /compute/v2.1/servers", "")

	n.Do(t, 202, "POST /compute/v2.1/servers", `{"server": {`+good+`, "min_count": 1, "max_count": "5"}}`)
	r := n.Do(t, 200, "GET /compute/v2.1/servers", "")
	if r.Text("servers", 1, "name") != "a-1" || r.Get("servers", 2) != nil {
		t.Errorf("as many as the quota allows: %s", r.Body)
	}
	_, err := n.tryCreate(servers.CreateOpts{Name: "third"}, "m1.tiny")
	n.refused(403, "Quota exceeded", err)
	n.delete(r.Text("servers", 0, "id"), r.Text("servers", 1, "id"))
}

const folderOfTeam = `novaplan { stack = "filed" }
instance "db" {
  flavor = flavor["m1.tiny"]
  image  = image.debian
}
`

func TestAFoldersServersAreChangedInTheFolder(t *testing.T) {
	t.Parallel()
	n, ctx := newNova(t, cloudtest.Shared(t).NewUser(t, "filed")), t.Context()
	n.Cluster.Apply(t, "filed", folderOfTeam)
	id := n.Do(t, 200, "GET /compute/v2.1/servers?name=db", "").Text("servers", 0, "id")
	n.await(id, "ACTIVE")
	n.ok(servers.Reboot(ctx, n.client, id, servers.RebootOpts{Type: servers.HardReboot}).Err)
	n.await(id, "ACTIVE")
	n.refused(409, "instance.db (main.np.hcl, line 2)", servers.Stop(ctx, n.client, id).Err)
	n.refused(409, "novaplan apply", servers.Delete(ctx, n.client, id).Err)
	_, err := n.tryCreate(servers.CreateOpts{Name: "more"}, "m1.tiny")
	n.refused(409, "belongs to a folder", err)
	n.checkActions(id, "reboot create")
}

// TestRequestsOutliveTheLeader kills the leader as soon as it has accepted servers, and uses the old login after that.
func TestRequestsOutliveTheLeader(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet)
	n, leader := newNova(t, c.NewUser(t, "shop")), c.Leader(t)
	gone := n.create("gone")
	n.await(gone, "ACTIVE")
	ids := []string{n.create("a"), n.create("b"), n.create("c")}
	n.ok(servers.Delete(t.Context(), n.client, gone).Err)
	c.KillServer(leader)
	for _, id := range ids {
		n.await(id, "ACTIVE")
	}
	cloudtest.Eventually(t, func() error {
		if out := c.Run(t, "status", "-all"); strings.Count(out, "shop/instance.") != len(ids) {
			return errors.New(out)
		}
		return nil
	})
}
