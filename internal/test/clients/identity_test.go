package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const authTokens = " /identity/v3/auth/tokens"

func byPassword(user, password, scope string) string {
	return fmt.Sprintf(`{"auth": {"identity": {"methods": ["password"], "password": {"user":
		{"name": %q, "password": %q, "domain": {"id": "default"}}}}, "scope": %s}}`, user, password, scope)
}

func TestLogins(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, admin := c.NewUser(t, "logins"), c.NewAdmin(t, "logins-admin")
	secret := strings.TrimPrefix(u.Token, u.ID+"_")
	first := u.Do(t, 201, "POST"+authTokens, byPassword(u.ID, u.Token, `{"project": {"name": "logins"}}`))
	byID := `{"project": {"id": "` + first.Text("token", "project", "id") + `"}}`
	for _, c := range []struct {
		body    string
		status  int
		project string
	}{
		{byPassword(u.ID, secret, byID), 201, "logins"},
		{byPassword("logins", u.Token, "null"), 201, "logins"},
		{byPassword("logins", secret, `"unscoped"`), 201, ""},
		{byPassword(admin.ID, admin.Token, byID), 201, "logins"},
		{byPassword(admin.ID, admin.Token, `{"system": {"all": true}}`), 201, ""},
		{`{"auth": {"identity": {"methods": ["application_credential"],
			"application_credential": {"id": "` + u.ID + `", "secret": "` + secret + `"}}}}`, 201, "logins"},
		{`{"auth": {"identity": {"methods": ["token"], "token": {"id": "` + first.Header.Get("X-Subject-Token") + `"}},
			"scope": ` + byID + `}}`, 201, "logins"},
		{byPassword(u.ID, "wrong", byID), 401, ""},
		{byPassword(admin.ID, u.Token, byID), 401, ""},
		{byPassword(u.ID, u.Token, `{"project": {"name": "other"}}`), 401, ""},
		{byPassword(u.ID, u.Token, `{"system": {"all": true}}`), 401, ""},
		{byPassword(u.ID, u.Token, `7`), 400, ""},
		{`{"auth": {}}`, 400, ""},
	} {
		r := u.Do(t, c.status, "POST"+authTokens, c.body, "X-Auth-Token", "")
		if c.status == 201 {
			r = u.Do(t, 200, "GET"+authTokens, "", "X-Subject-Token", r.Header.Get("X-Subject-Token"))
		}
		if got := r.Text("token", "project", "name"); got != c.project {
			t.Errorf("%s: project %q, want %q", c.body, got, c.project)
		}
	}
	if r := u.Do(t, 200, "GET /identity/v3/projects", ""); r.Get("projects", 1) != nil {
		t.Errorf("a stack's token sees other projects: %s", r.Body)
	}
	u.Do(t, 404, "GET /identity/v3/users/"+admin.ID, "")
	admin.Do(t, 401, "POST"+authTokens, byPassword(admin.ID, admin.Token, `{"project": {"name": "misspelt"}}`))
	admin.Do(t, 200, "GET /identity/v3/users/"+first.Text("token", "user", "id"), "")
	admin.Do(t, 501, "POST /identity/v3/projects", "{}")

	c.Run(t, "token", "revoke", u.ID)
	u.Do(t, 401, "GET /identity/v3/projects", "", "X-Auth-Token", first.Header.Get("X-Subject-Token"))
}

func TestGophercloudRevokesOneLogin(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "revoking")
	client, other := gopher(t, u, openstack.NewIdentityV3), gopherLogin(t, u).Token()
	for _, want := range []bool{true, false} {
		if valid, err := tokens.Validate(t.Context(), client, other); valid != want || err != nil {
			t.Fatalf("valid: %v, %v; want %v", valid, err, want)
		}
		if err := tokens.Revoke(t.Context(), client, other).Err; (err == nil) != want {
			t.Fatalf("revoking a login that is valid (%v): %v", want, err)
		}
	}
}

func TestIdentityCommands(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "keystone")
	sh := u.Shell(t)
	sh.Expect(sh.Run("token issue -f value -c project_id"), "project show keystone")
	sh.Expect(u.URL+"/compute/v2.1", "catalog list")
	sh.Fail("novaplan token create -stack", "project create other")
}
