package clients

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/cloudtest"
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

// handOver exports the user's project into a folder of that name, and checks that its plan is empty.
func (u exporter) handOver() {
	u.t.Helper()
	u.awaitExport(u.Project)
	u.novaplan("plan -detailed-exitcode "+u.Project, true)
}

// awaitExport repeats an export while it is refused, as it is until the last change has been settled.
func (u exporter) awaitExport(args string, want ...string) {
	u.t.Helper()
	var out string
	dir := filepath.Join(u.Cluster.Dir, args[strings.LastIndex(args, " ")+1:])
	cloudtest.Eventually(u.t, func() (err error) {
		if out, err = u.try("export " + args); err != nil {
			err = errors.Join(err, os.RemoveAll(dir)) // A handover that is refused leaves the folder.
		}
		return err
	})
	if lacksAny(out, want) {
		u.t.Fatalf("novaplan export %s: want %q", args, want)
	}
}

func lacksAny(out string, want []string) bool {
	return slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) })
}

// try runs a command with the user's token, and logs all that it prints.
func (u exporter) try(line string) (string, error) {
	u.t.Helper()
	cmd := u.Cluster.Command(strings.Fields(line)...)
	cmd.Env = slices.DeleteFunc(cmd.Env, func(v string) bool { return strings.HasPrefix(v, "NOVAPLAN_CLIENT_") })
	cmd.Env = append(cmd.Env, "NOVAPLAN_TOKEN="+u.Token)
	out, err := cmd.CombinedOutput()
	u.t.Logf("novaplan %s\n%s", line, out)
	return string(out), err
}

// novaplan runs a command with the user's token, and checks all that it prints.
func (u exporter) novaplan(line string, succeeds bool, want ...string) {
	u.t.Helper()
	if out, err := u.try(line); (err == nil) != succeeds || lacksAny(out, want) {
		u.t.Fatalf("novaplan %s: %v, want %q", line, err, want)
	}
}

// The drift controller races an export for the renames. It wins here, because the export is paused after its handover.
func TestExportWaitsForARenameThatTheServerHasBegun(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet)
	u := exporter{c.NewUser(t, "hasty"), t}
	u.await(u.create("web", "m1.tiny", ""), "ACTIVE")
	u.awaitExport("-files-only hasty preview")

	c.OnHosts(t, "hold * DefineDomain")
	export := c.Command("export", "hasty")
	lines := bufio.NewScanner(orFatal(export.StdoutPipe())(t))
	if err := export.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = export.Process.Kill() }()
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "The folder owns the stack now") {
	}
	_ = export.Process.Signal(syscall.SIGSTOP) // Wait reports an export that has failed.
	cloudtest.Eventually(t, func() error {
		out, err := c.Try("plan", "hasty")
		if strings.Contains(out, "to rename") {
			return errors.New(out)
		}
		return err
	})
	c.OnHosts(t, "await * DefineDomain")
	_ = export.Process.Signal(syscall.SIGCONT)
	cloudtest.Eventually(t, func() error { // The export's apply waits for the rename.
		var status wire.Status
		out, err := c.Try("status", "-json", "hasty")
		if json.Unmarshal([]byte(out), &status) != nil || status.Activity == nil || status.Activity.Since.IsZero() {
			return errors.Join(err, errors.New("no apply runs: "+out))
		}
		return nil
	})
	c.OnHosts(t, "release * DefineDomain")
	if err := export.Wait(); err != nil {
		t.Fatal(err)
	}
	u.novaplan("plan -detailed-exitcode hasty", true)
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

	u.awaitExport("-files-only clicks preview", "not handed over")
	u.novaplan("export clicks preview", false, "overwrites nothing")
	u.Do(t, 200, "PUT /compute/v2.1/servers/"+web, `{"server": {"description": "still mine"}}`, at("2.19")...)
	u.awaitExport("clicks", "The folder owns the stack now", big+") is left out")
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

// TestExportKeepsWhatClientsSee has one of everything.
func TestExportKeepsWhatClientsSee(t *testing.T) {
	t.Parallel()
	u := exporter{cloudtest.Shared(t).NewUser(t, "everything"), t}
	post := func(status int, path, body string, args ...any) cloudtest.Response {
		return u.Do(t, status, "POST "+path, fmt.Sprintf(body, args...))
	}
	post(200, "/compute/v2.1/os-keypairs", `{"keypair": {"name": "ann"}}`)
	group := post(200, "/compute/v2.1/os-server-groups", `{"server_group": {"name": "a b", "policies": ["affinity"]}}`)
	post(201, "/network/v2.0/security-groups", `{"security_group": {"name": "w w", "description": "${x}"}}`)
	post(201, "/image/v2/images", `{"name": "empty"}`)
	network := u.Do(t, 200, "GET /network/v2.0/networks", "").Text("networks", 0, "id")
	port := post(201, "/network/v2.0/ports", `{"port": {"network_id": %q}}`, network).Text("port", "id")
	id := u.create("db", "m1.tiny", fmt.Sprintf(`, "key_name": "ann", "security_groups": [{"name": "w w"}]}, `+
		`"os:scheduler_hints": {"group": %q`, group.Text("server_group", "id")))
	plugged := u.create("db", "m1.tiny", fmt.Sprintf(`, "networks": [{"port": %q}]`, port))
	volume := post(202, "/volume/v3/volumes", `{"volume": {"name": "Data", "size": 1}}`).Text("volume", "id")
	u.await(id, "ACTIVE")
	u.await(plugged, "ACTIVE")
	awaitVolume := func(status string) {
		cloudtest.Eventually(t, func() error {
			if r := u.Try(t, "GET /volume/v3/volumes/"+volume, ""); r.Text("volume", "status") != status {
				return errors.New(string(r.Body))
			}
			return nil
		})
	}
	awaitVolume("available")
	post(200, "/volume/v3/volumes/"+volume+"/action", `{"os-set_bootable": {"bootable": true}}`)
	snapshot := post(202, "/volume/v3/snapshots", `{"snapshot": {"volume_id": %q}}`, volume).Text("snapshot", "id")
	awaitField(t, u.User, "available", "GET"+volumeSnapshotsAPI+snapshot, "snapshot", "status")
	u.await(u.create("copy", "m1.tiny", bootsFrom("snapshot", snapshot)), "ACTIVE")
	post(202, "/compute/v2.1/servers/"+id+"/action", `{"createImage": {"name": "Before 2.0"}}`)
	u.await(id, "ACTIVE")
	post(200, "/compute/v2.1/servers/"+id+"/os-volume_attachments", `{"volumeAttachment": {"volumeId": %q}}`, volume)
	awaitVolume("in-use")
	times := regexp.MustCompile(`"updated(_at)?": ?"[^"]*"|"OS-EXT-SRV-ATTR:hostname": ?"[^"]*"`)
	look := func() (all []string) {
		for _, path := range []string{
			"/compute/v2.1/servers/detail", "/compute/v2.1/os-keypairs", "/compute/v2.1/os-server-groups",
			"/image/v2/images", "/network/v2.0/ports", "/volume/v3/volumes/detail", "/volume/v3/snapshots",
			"/network/v2.0/security-groups?name=w+w", // Only clients' stacks have a default group without a block.
		} {
			all = append(all, times.ReplaceAllString(string(u.Do(t, 200, "GET "+path, "").Body), ""))
		}
		return all
	}
	before := look()
	u.handOver()
	for i, now := range look() {
		if now != before[i] {
			t.Errorf("clients see\n%s\nand saw\n%s", now, before[i])
		}
	}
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
