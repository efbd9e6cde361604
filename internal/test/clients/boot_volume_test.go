package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const volumeSnapshotsAPI = " /volume/v3/snapshots/"

func TestCommandsForBootVolumes(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "boots")
	sh := u.Shell(t)
	const onlyID = " -f value -c id"
	create := func(rest string) string {
		id := sh.Run("server create --flavor m1.tiny " + rest + onlyID)
		awaitField(t, u, "ACTIVE", "GET"+serversAPI+id, "server", "status")
		return id
	}
	first := create("--image debian --boot-from-volume 2 first")
	sh.Expect("booted from volume", "server show first -f value -c image")
	root := sh.Run("volume list -f value -c ID")
	awaitVolume(t, u, root, "in-use")
	sh.Expect("/dev/vda", "volume list")
	sh.Fail("root device", "server remove volume first", root)
	sh.Fail("must be available", "volume snapshot create before --volume", root)
	snapshot := sh.Run("volume snapshot create before --force --property a=b --volume " + root + onlyID)
	awaitField(t, u, "available", "GET"+volumeSnapshotsAPI+snapshot, "snapshot", "status")
	sh.Run("volume snapshot set before --name golden --property c=d")
	sh.Run("volume snapshot unset golden --property a")
	sh.Expect("golden {'c': 'd'}", "volume snapshot list --long -f value -c Name -c Properties --volume", root)
	for _, from := range []string{"--snapshot golden", "--source " + root, "--image debian --size 2"} {
		id := sh.Run("volume create copy " + from + onlyID)
		awaitVolume(t, u, id, "available")
		awaitField(t, u, "true", "GET"+volumesAPI+id, "volume", "bootable")
		awaitField(t, u, "debian", "GET"+volumesAPI+id, "volume", "volume_image_metadata", "image_name")
	}
	removeServer(t, u, first)
	awaitVolume(t, u, root, "available")
	removeServer(t, u, create("--volume "+root+" second"))
	removeServer(t, u, create("--snapshot golden third"))
	u.Do(t, 400, "DELETE"+volumesAPI+root, "")
	sh.Run("volume delete --purge", root)
	awaitField(t, u, "0", "GET /volume/v3/limits", "limits", "absolute", "totalSnapshotsUsed")
}

// bootsFrom returns the fields of a server that boots from a volume, which is deleted with it, and has a second one.
func bootsFrom(source, id string) string {
	return fmt.Sprintf(`, "block_device_mapping_v2": [
		{"source_type": "blank", "destination_type": "volume", "volume_size": 1, "delete_on_termination": true},
		{"source_type": %q, "uuid": %q, "destination_type": "volume", "volume_size": 2, "boot_index": 0,
			"delete_on_termination": true}]`, source, id)
}

func TestLifeOfAServerOnAVolume(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "on-volume")
	debian := u.Do(t, 200, "GET /image/v2/images?name=debian", "").Text("images", 0, "id")
	id := bootServer(t, u, bootsFrom("image", debian))
	const attached = "os-extended-volumes:volumes_attached"
	root := u.Do(t, 200, "GET"+serversAPI+id, "").Text("server", attached, 0, "id")
	act := func(code int, body, status string) cloudtest.Response {
		t.Helper()
		r := u.Do(t, code, "POST"+serversAPI+id+"/action", body, "OpenStack-API-Version", "compute 2.45")
		awaitField(t, u, status, "GET"+serversAPI+id, "server", "status")
		awaitField(t, u, "<nil>", "GET"+serversAPI+id, "server", "OS-EXT-STS:task_state")
		return r
	}
	small := u.Do(t, 200, "GET /compute/v2.1/flavors/detail?minDisk=2&sort_key=memory_mb", "").Text("flavors", 0, "id")
	act(400, `{"rebuild": {"imageRef": "`+debian+`"}}`, "ACTIVE")
	act(202, `{"resize": {"flavorRef": "`+small+`"}}`, "VERIFY_RESIZE")
	act(202, `{"revertResize": null}`, "ACTIVE")
	act(200, `{"rescue": {}}`, "RESCUE")
	act(202, `{"unrescue": null}`, "ACTIVE")
	act(202, `{"shelve": null}`, "SHELVED_OFFLOADED")
	act(202, `{"unshelve": null}`, "ACTIVE")
	image := act(202, `{"createImage": {"name": "whole"}}`, "ACTIVE").Text("image_id")
	awaitField(t, u, "active", "GET /image/v2/images/"+image, "status")
	removeServer(t, u, id)

	// An image that is deleted at once still fills the volumes that were asked for.
	body := strings.Replace(bodyOfServer(t, u, ""), debian, image, 1)
	twin := u.Do(t, 202, "POST"+serversAPI, body).Text("server", "id")
	u.Do(t, 204, "DELETE /image/v2/images/"+image, "")
	awaitField(t, u, "ACTIVE", "GET"+serversAPI+twin, "server", "status")
	for i, size := range []string{"2", "1"} {
		volume := u.Do(t, 200, "GET"+serversAPI+twin, "").Text("server", attached, i, "id")
		awaitField(t, u, size, "GET"+volumesAPI+volume, "volume", "size")
	}
	removeServer(t, u, twin)
	awaitField(t, u, "[]", "GET"+volumesAPI+"detail", "volumes")
	awaitField(t, u, "0", "GET /volume/v3/limits", "limits", "absolute", "totalSnapshotsUsed")
	act(202, `{"restore": null}`, "ACTIVE")
	awaitVolume(t, u, root, "in-use")
	removeServer(t, u, id)
}

func TestContentStaysInItsProject(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, other, admin := c.NewUser(t, "content"), c.NewUser(t, "content-other"), c.NewAdmin(t, "content-admin")
	volume := u.Do(t, 202, "POST"+volumesAPI, `{"volume": {"size": 2}}`).Text("volume", "id")
	awaitVolume(t, u, volume, "available")
	u.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, u, bootsFrom("volume", volume)))
	u.Do(t, 200, "POST"+volumesAPI+volume+"/action", `{"os-set_bootable": {"bootable": true}}`)
	take := `{"snapshot": {"volume_id": "` + volume + `"}}`
	snapshot := u.Do(t, 202, "POST"+volumeSnapshotsAPI, take).Text("snapshot", "id")
	awaitField(t, u, "available", "GET"+volumeSnapshotsAPI+snapshot, "snapshot", "status")
	for stranger, status := range map[*cloudtest.User]int{other: 404, admin: 400} {
		stranger.Do(t, status, "POST"+volumesAPI, `{"volume": {"snapshot_id": "`+snapshot+`"}}`)
		stranger.Do(t, status, "POST"+volumesAPI, `{"volume": {"source_volid": "`+volume+`"}}`)
		stranger.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, stranger, bootsFrom("snapshot", snapshot)))
		stranger.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, stranger, bootsFrom("volume", volume)))
	}
	other.Do(t, 404, "POST"+volumeSnapshotsAPI, take)
	other.Do(t, 404, "DELETE"+volumeSnapshotsAPI+snapshot, "")
	awaitField(t, other, "[]", "GET"+volumeSnapshotsAPI+"detail?all_tenants=1", "snapshots")
	u.Do(t, 404, "GET /image/v2/images/"+snapshot, "")
	u.Do(t, 400, "POST"+volumesAPI, `{"volume": {"size": 1, "snapshot_id": "`+snapshot+`"}}`)
	removeServer(t, u, bootServer(t, u, bootsFrom("snapshot", snapshot)))
	project := u.Do(t, 200, "GET /identity/v3/projects", "").Text("projects", 0, "id")
	admin.Do(t, 200, "PUT /volume/v3/os-quota-sets/"+project, `{"quota_set": {"snapshots": 1}}`)
	u.Do(t, 413, "POST"+volumeSnapshotsAPI, take)
}
