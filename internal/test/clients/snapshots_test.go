package clients

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// snapshotOf runs an action that makes an image, waits for its end, and returns the image's path after a space.
func snapshotOf(t *testing.T, u *cloudtest.User, server, action string) string {
	t.Helper()
	image := imagesAPI + "/" + u.Do(t, 202, "POST"+server+"/action", action, at("2.45")...).Text("image_id")
	awaitIdleServer(t, u, server)
	return image
}

// checkSnapshots takes snapshots and backups of a server, in whatever kind of stack. It returns one snapshot.
func checkSnapshots(t *testing.T, u *cloudtest.User, server string) string {
	t.Helper()
	r := u.Do(t, 202, "POST"+server+"/action", `{"createImage": {"name": "my copy", "metadata": {"a": "b"}}}`)
	image := imagesAPI + "/" + path.Base(r.Header.Get("Location"))
	u.Do(t, 200, "GET"+image, "")
	awaitIdleServer(t, u, server)
	awaitImage(t, u, image, 200, `"status":"active"`, `"name":"my copy"`, `"a":"b"`, path.Base(server))
	sum := fmt.Sprintf("%x", sha256.Sum256(u.Do(t, 200, "GET"+image+"/file", "").Body))
	if want := u.Do(t, 200, "GET"+image, "").Text("os_hash_value"); sum != want {
		t.Errorf("the download has the hash %s, want %s", sum, want)
	}
	u.Do(t, 400, "POST"+server+"/action", `{"createImage": {"name": "x", "metadata": {"hw_disk_bus": "tape"}}}`)
	u.Do(t, 400, "POST"+server+"/action", `{"createBackup": {"name": "x", "backup_type": "daily"}}`)
	for _, step := range [][4]string{ // name, type, rotation, the backups afterwards
		{"w", "weekly", "1", "w"}, {"a", "daily", "2", "a w"}, {"b", "daily", "2", "b a w"},
		{"c", "daily", "2", "c b w"}, {"d", "daily", "0", "w"},
	} {
		snapshotOf(t, u, server, fmt.Sprintf(`{"createBackup": {"name": %q, "backup_type": %q, "rotation": %s}}`,
			step[0], step[1], step[2]))
		if got := imageNames(t, u, "image_type=backup"); got != step[3] {
			t.Errorf("after backup %s there are %q, want %q", step[0], got, step[3])
		}
	}
	u.Do(t, 204, "DELETE"+imageNamed(t, u, "w"), "")
	awaitSnapshots(t, u, 1)
	return image
}

// awaitSnapshots waits until the record has so many snapshots of the user's project.
func awaitSnapshots(t *testing.T, u *cloudtest.User, n int) {
	t.Helper()
	cloudtest.Eventually(t, func() error {
		out, err := u.Cluster.Try("snapshot", "list", "-o", "wide", "-stack", u.Project)
		if err == nil && strings.Count(out, " MiB ") != n {
			err = fmt.Errorf("want %d snapshots:\n%s", n, out)
		}
		return err
	})
}

func TestSnapshotsOfClients(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "snapshots")
	server := serverFrom(t, u, imageNamed(t, u, "debian"))
	image := checkSnapshots(t, u, server)
	cloudtest.Shared(t).NewUser(t, "snapshots-other").Do(t, 404, "GET"+image+"/file", "")
	u.Do(t, 202, "POST"+server+"/action", `{"lock": null}`)
	locked := snapshotOf(t, u, server, `{"createImage": {"name": "locked"}}`)
	awaitImage(t, u, locked, 200, `"status":"active"`)
	u.Do(t, 202, "POST"+server+"/action", `{"unlock": null}`)
	u.Do(t, 204, "DELETE"+server, "")
	awaitImage(t, u, server, 404)
	u.Do(t, 204, "DELETE"+locked, "")

	clone := serverFrom(t, u, image)
	u.Do(t, 204, "DELETE"+image, "")
	u.Do(t, 404, "GET"+image, "")
	u.Do(t, 202, "POST"+clone+"/action", `{"reboot": {"type": "HARD"}}`)
	awaitIdleServer(t, u, clone)
	awaitSnapshots(t, u, 1)
	u.Do(t, 204, "DELETE"+clone, "")
	awaitSnapshots(t, u, 0)
}

func TestSnapshotsInAFolder(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "snapshots-filed")
	u.Cluster.Apply(t, u.Project, `novaplan { stack = "snapshots-filed" }
instance "web" {
  image  = image.debian
  flavor = flavor["m1.tiny"]
}`)
	server := " /compute/v2.1/servers/" + u.Do(t, 200, "GET /compute/v2.1/servers", "").Text("servers", 0, "id")
	image := checkSnapshots(t, u, server)
	u.Do(t, 409, "POST"+imagesAPI, `{"name": "new"}`)
	u.Do(t, 204, "DELETE"+image, "")
	u.Do(t, 404, "GET"+image, "")
}
