package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/flavors"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/keypairs"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/servergroups"
	"github.com/gophercloud/gophercloud/v2/pagination"
	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// novaUser sends raw requests to Nova's API in one microversion.
type novaUser struct {
	*cloudtest.User
	t       *testing.T
	version string
}

func (u novaUser) at(version string) novaUser { return novaUser{u.User, u.t, version} }

// do is User.Do for a path below /compute/v2.1.
func (u novaUser) do(status int, request, body string) cloudtest.Response {
	u.t.Helper()
	return u.Do(u.t, status, strings.Replace(request, " ", " /compute/v2.1", 1), body, at(u.version)...)
}

// says is do for an answer that must contain a text.
func (u novaUser) says(status int, want, request, body string) {
	u.t.Helper()
	if r := u.do(status, request, body); !strings.Contains(string(r.Body), want) {
		u.t.Errorf("%s %s: want %q in %s", request, body, want, r.Body)
	}
}

// idOf returns the id of the item of a list that has a name, or "".
func (u novaUser) idOf(list, name string) string {
	u.t.Helper()
	r := u.do(200, "GET /"+list, "")
	for i := 0; r.Get(list, i) != nil; i++ {
		if r.Text(list, i, "name") == name {
			return r.Text(list, i, "id")
		}
	}
	return ""
}

// launch asks for a server without a network. more are further fields of the server, each after a comma.
func (u novaUser) launch(status int, flavor, more string) string {
	u.t.Helper()
	return u.at("2.37").do(status, "POST /servers", fmt.Sprintf(
		`{"server": {"name": "s", "flavorRef": %q, "imageRef": %q, "networks": "none"%s}}`,
		flavor, u.at("2.1").idOf("images", "debian"), more)).Text("server", "id")
}

// await returns a server once it has a status and no task.
func (u novaUser) await(id, status string) (r cloudtest.Response) {
	u.t.Helper()
	cloudtest.Eventually(u.t, func() error {
		if r = u.do(200, "GET /servers/"+id, ""); r.Text("server", "status") != status ||
			r.Get("server", "OS-EXT-STS:task_state") != nil {
			return fmt.Errorf("not %s: %s", status, r.Body)
		}
		return nil
	})
	return r
}

func (u novaUser) projectID() string {
	u.t.Helper()
	return u.Do(u.t, 200, "GET /identity/v3/auth/tokens", "", "X-Subject-Token", u.Token+"."+u.Project).
		Text("token", "project", "id")
}

// allOf reads every page of one of gophercloud's lists.
func allOf[T any](t *testing.T, pager pagination.Pager, extract func(pagination.Page) ([]T, error)) []T {
	t.Helper()
	pages, err := pager.AllPages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all, err := extract(pages)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestKeypairsByMicroversion(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, other := novaUser{c.NewUser(t, "keys"), t, "2.10"}, novaUser{c.NewUser(t, "keys-other"), t, "2.10"}
	client := gopher(t, u.User, openstack.NewComputeV2)
	client.Microversion = "2.37"
	made, err := keypairs.Create(t.Context(), client, keypairs.CreateOpts{Name: "made here"}).Extract()
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.ParsePrivateKey([]byte(made.PrivateKey))
	if err != nil || ssh.FingerprintLegacyMD5(signer.PublicKey()) != made.Fingerprint {
		t.Fatalf("the private key isn't that of %s: %v", made.Fingerprint, err)
	}
	body := func(name, key string) string {
		return fmt.Sprintf(`{"keypair": {"name": %q, "public_key": %q}}`, name, key)
	}
	u.at("2.1").says(200, `ann\n"`, "POST /os-keypairs", body("old", made.PublicKey+" ann\n"))
	u.do(409, "POST /os-keypairs", body("old", made.PublicKey))
	u.says(400, "damaged", "POST /os-keypairs", body("cut", made.PublicKey[:60]))
	u.says(400, "private key", "POST /os-keypairs", body("secret", made.PrivateKey))
	u.do(400, "POST /os-keypairs", body("ann@example.org", made.PublicKey))
	u.at("2.92").do(201, "POST /os-keypairs", body("ann@example.org", made.PublicKey))
	u.at("2.92").do(400, "POST /os-keypairs", `{"keypair": {"name": "generated"}}`)
	u.do(400, "POST /os-keypairs", `{"keypair": {"name": "x", "type": "x509", "public_key": "ssh-rsa AAAA"}}`)
	if all := allOf(t, keypairs.List(client, nil), keypairs.ExtractKeyPairs); len(all) != 3 || all[1].PrivateKey != "" {
		t.Errorf("listed %+v", all)
	}
	u.at("2.35").says(200, "marker=made+here", "GET /os-keypairs?limit=2", "")

	other.do(404, "GET /os-keypairs/old", "")
	other.do(404, "DELETE /os-keypairs/old", "")
	other.do(403, "GET /os-keypairs?user_id="+u.ID, "")
	novaUser{c.NewAdmin(t, "keys-admin"), t, "2.10"}.do(200, "GET /os-keypairs/old?user_id="+u.ID, "")
	viewer := novaUser{c.NewUserWith(t, "keys", "-role", "viewer", "-stack", "keys"), t, "2.2"}
	viewer.do(403, "DELETE /os-keypairs/old", "")

	server := u.launch(202, u.idOf("flavors", "m1.tiny"), `, "key_name": "old"`)
	u.at("2.1").do(202, "DELETE /os-keypairs/old", "")
	var won atomic.Int32
	var all sync.WaitGroup
	for range 6 { // The name is free again although a server has the key, but only for one of them.
		all.Go(func() {
			if u.Try(t, "POST /compute/v2.1/os-keypairs", body("old", made.PublicKey)).Status == 200 {
				won.Add(1)
			}
		})
	}
	if all.Wait(); won.Load() != 1 || u.await(server, "ACTIVE").Text("server", "key_name") != "old" {
		t.Errorf("%d requests made the key pair, or the server has lost its name", won.Load())
	}
	u.do(204, "DELETE /os-keypairs/old", "")
}

func TestServerGroupsByMicroversion(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, other := novaUser{c.NewUser(t, "groups"), t, "2.64"}, novaUser{c.NewUser(t, "groups-other"), t, "2.64"}
	client := gopher(t, u.User, openstack.NewComputeV2)
	g, err := servergroups.Create(t.Context(), client, servergroups.CreateOpts{
		Name: "apart", Policies: []string{"anti-affinity"},
	}).Extract()
	if err != nil {
		t.Fatal(err)
	}
	const post = "POST /os-server-groups"
	u.says(200, `"rules":{"max_server_per_host":2}`, post,
		`{"server_group": {"name": "apart", "policy": "anti-affinity", "rules": {"max_server_per_host": "2"}}}`)
	u.do(400, post, `{"server_group": {"name": "g", "policy": "affinity", "rules": {"max_server_per_host": 2}}}`)
	u.do(400, post, `{"server_group": {"name": "g", "policies": ["affinity"]}}`)
	u.at("2.63").do(400, post, `{"server_group": {"name": "g", "policy": "affinity"}}`)
	u.at("2.14").do(400, post, `{"server_group": {"name": "g", "policies": ["soft-affinity"]}}`)
	server := u.launch(202, u.idOf("flavors", "m1.tiny"), `}, "os:scheduler_hints": {"group": "`+g.ID+`"`)
	all := allOf(t, servergroups.List(client, nil), servergroups.ExtractServerGroups)
	if len(all) != 2 || !slices.Equal(all[0].Members, []string{server}) || all[0].Policies[0] != "anti-affinity" {
		t.Errorf("listed %+v", all)
	}
	other.says(200, `"server_groups":[]`, "GET /os-server-groups?all_projects=1", "")
	other.do(404, "DELETE /os-server-groups/"+g.ID, "")
	u.do(204, "DELETE /os-server-groups/"+g.ID, "")
	u.do(404, "GET /os-server-groups/"+g.ID, "")
	u.await(server, "ACTIVE")
}

func TestFlavorsOfFoldersAndAdmins(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	admin, u := novaUser{c.NewAdmin(t, "sizes-admin"), t, "2.61"}, novaUser{c.NewUser(t, "sizes"), t, "2.61"}
	listed := allOf(t, flavors.ListDetail(gopher(t, u.User, openstack.NewComputeV2),
		flavors.ListOpts{Limit: 1, MinRAM: 2048, SortKey: "memory_mb", SortDir: "desc"}), flavors.ExtractFlavors)
	if len(listed) < 2 || listed[0].Name != "m1.huge" || listed[len(listed)-1].RAM != 2048 || listed[0].Disk != 2 {
		t.Fatalf("listed %+v", listed)
	}
	u.says(200, `"swap":""`, "GET /flavors/"+listed[0].ID, "")
	u.at("2.75").says(200, `"swap":0`, "GET /flavors/"+listed[0].ID, "")
	u.do(404, "GET /flavors/m1.huge", "")
	admin.says(409, "main.np.hcl, line", "DELETE /flavors/"+listed[0].ID, "")

	const own = `{"flavor": {"id": 42, "name": "own", "vcpus": 1, "ram": "64", "disk": 1,
		"os-flavor-access:is_public": false}}`
	u.do(403, "POST /flavors", own)
	admin.do(200, "POST /flavors", own)
	admin.says(409, "ID 42", "POST /flavors", own)
	admin.do(409, "POST /flavors", `{"flavor": {"name": "m1.tiny", "vcpus": 1, "ram": 1, "disk": 1}}`)
	admin.do(400, "POST /flavors", `{"flavor": {"name": "none", "vcpus": 0, "ram": 1, "disk": 1}}`)
	u.do(404, "GET /flavors/42", "")
	u.launch(400, "42", "")
	access := fmt.Sprintf(`TenantAccess": {"tenant": %q}}`, u.projectID())
	admin.says(200, u.projectID(), "POST /flavors/42/action", `{"add`+access)
	server := u.launch(202, "42", "")
	u.await(server, "ACTIVE")
	u.do(403, "DELETE /flavors/42", "")

	admin.says(400, "isn't supported", "POST /flavors/42/os-extra_specs", `{"extra_specs": {"hw:pmem": "4GB"}}`)
	admin.do(200, "PUT /flavors/42/os-extra_specs/team:note", `{"team:note": "new"}`)
	admin.says(200, `"description":"small"`, "PUT /flavors/42", `{"flavor": {"description": "small"}}`)
	u.says(200, `"extra_specs":{"team:note":"new"}`, "GET /flavors/42", "")
	u.says(200, `"extra_specs":{}`, "GET /servers/"+server, "")
	admin.do(200, "POST /flavors/42/action", `{"remove`+access)
	u.do(404, "GET /flavors/42", "")
	admin.do(202, "DELETE /flavors/42", "")
	admin.do(404, "GET /flavors/42", "")
	u.do(202, "POST /servers/"+server+"/action", `{"os-stop": null}`)
	if r := u.await(server, "SHUTOFF"); r.Text("server", "flavor", "original_name") != "own" {
		t.Errorf("the server has lost its flavor: %s", r.Body)
	}
}
