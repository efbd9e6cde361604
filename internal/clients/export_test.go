package clients

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/cloudtest"
)

// exporter is a user who works with both Nova's API and novaplan.
type exporter struct {
	*cloudtest.User
	t *testing.T
}

func (u exporter) create(name, flavor, more string) string {
	id := func(list, key, name string) string {
		all := u.Do(u.t, 200, "GET /compute/v2.1/"+list, "")
		for i := 0; all.Get(key, i) != nil; i++ {
			if all.Text(key, i, "name") == name {
				return all.Text(key, i, "id")
			}
		}
		return ""
	}
	return u.Do(u.t, 202, "POST /compute/v2.1/servers", fmt.Sprintf(
		`{"server": {"name": %q, "flavorRef": %q, "imageRef": %q%s}}`,
		name, id("flavors", "flavors", flavor), id("images", "images", "debian"), more)).Text("server", "id")
}

func (u exporter) await(id, status string) {
	u.t.Helper()
	cloudtest.Eventually(u.t, func() error {
		r := u.Try(u.t, "GET /compute/v2.1/servers/"+id, "")
		if r.Text("server", "status") != status || r.Get("server", "OS-EXT-STS:task_state") != nil {
			return errors.New(string(r.Body))
		}
		return nil
	})
}

// novaplan runs a command with the user's token, and checks all that it prints.
func (u exporter) novaplan(line string, succeeds bool, want ...string) {
	u.t.Helper()
	cmd := u.Cluster.Command(strings.Fields(line)...)
	cmd.Env = slices.DeleteFunc(cmd.Env, func(v string) bool { return strings.HasPrefix(v, "NOVAPLAN_CLIENT_") })
	cmd.Env = append(cmd.Env, "NOVAPLAN_TOKEN="+u.Token)
	out, err := cmd.CombinedOutput()
	u.t.Logf("novaplan %s\n%s", line, out)
	isMissing := func(text string) bool { return !strings.Contains(string(out), text) }
	if (err == nil) != succeeds || slices.ContainsFunc(want, isMissing) {
		u.t.Fatalf("novaplan %s: %v, want %q", line, err, want)
	}
}

func TestExport(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u := exporter{c.NewUser(t, "clicks"), t}
	const script = "#!/bin/sh\necho ${secret}\n"
	web := u.create(`My "${web}"`, "m1.tiny", `, "user_data": "`+base64.StdEncoding.EncodeToString([]byte(script))+`"`)
	big := u.create("big", "m1.huge", "")
	u.await(web, "ACTIVE")
	u.await(big, "ERROR")
	u.novaplan("stacks", true, "owned by API clients")
	u.novaplan("status", true, "owned by API clients", " error ")
	u.novaplan("history -all", true, "a client asks: create", "failed: ")
	u.novaplan("rollback", false, "belongs to API clients")
	if out, err := c.TryApply("intruder", `novaplan { stack = "clicks" }`+"\nvolume \"v\" { size = 1 }"); err == nil ||
		!strings.Contains(err.Error(), "novaplan export clicks") {
		t.Errorf("a folder under the same name: %v %s", err, out)
	}
	u.novaplan("destroy -auto-approve intruder", false, "novaplan export clicks")
	exporter{c.NewUser(t, "nosy"), t}.novaplan("export clicks", false, "is of stack nosy")
	viewer := c.NewUserWith(t, "clicks", "-role", "viewer", "-stack", "clicks")
	exporter{viewer, t}.novaplan("export clicks", false, "operator")

	u.novaplan("export -files-only clicks preview", true, "not handed over")
	u.novaplan("export clicks preview", false, "overwrites nothing")
	u.Do(t, 200, "PUT /compute/v2.1/servers/"+web, `{"server": {"description": "still mine"}}`, at("2.19")...)
	u.novaplan("export clicks", true, "The folder owns the stack now", big+") is left out")
	file := filepath.Join(c.Dir, "clicks", "user-data", "instance.my-web")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 || info.Size() != int64(len(script)) {
		t.Errorf("the user data: %v, %v", info, err)
	}
	u.novaplan("fmt -check clicks", true)
	u.novaplan("plan -detailed-exitcode clicks", true)
	u.novaplan("history instance.my-web", true, "a client asks: create")
	if r := u.Do(t, 200, "GET /compute/v2.1/servers/"+web, ""); r.Text("server", "name") != `My "${web}"` {
		t.Errorf("clients see %s", r.Body)
	}
	r := u.Do(t, 409, "DELETE /compute/v2.1/servers/"+web, "")
	if !strings.Contains(string(r.Body), "instances.np.hcl") {
		t.Errorf("the refusal is %s", r.Body)
	}
	u.novaplan("export clicks again", false, "belongs to a folder already")
}

func TestRestoreOfADeletedServer(t *testing.T) {
	t.Parallel()
	u := exporter{cloudtest.Shared(t).NewUser(t, "regrets"), t}
	id := u.create("db", "m1.tiny", "")
	u.await(id, "ACTIVE")
	path, restore := "/compute/v2.1/servers/"+id, `{"restore": null}`
	address := strings.Fields(u.Cluster.Run(t, "history", "-all", "-stack", "regrets", "-json"))
	at := slices.IndexFunc(address, func(w string) bool { return strings.HasPrefix(w, `"regrets/instance.db-`) })
	u.Do(t, 409, "POST "+path+"/action", restore)
	for _, bringBack := range []func(){
		func() { u.Do(t, 202, "POST "+path+"/action", restore) },
		func() { u.novaplan("undelete "+strings.Trim(address[at], `",`), true, "is being restored") },
	} {
		u.Do(t, 204, "DELETE "+path, "")
		u.await(id, "")
		u.Cluster.NewUser(t, "nosy").Do(t, 404, "POST "+path+"/action", restore)
		cloudtest.Eventually(t, func() error { // The object goes to the trash a moment after the disks.
			if out := u.Cluster.Run(t, "trash", "-stack", "regrets"); !strings.Contains(out, "novaplan undelete") {
				return errors.New(out)
			}
			return nil
		})
		bringBack()
		u.await(id, "ACTIVE")
	}
}
