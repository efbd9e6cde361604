package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func availableVolume(t *testing.T, u *cloudtest.User) string {
	t.Helper()
	id := u.Do(t, 202, "POST"+volumesAPI, `{"volume": {"size": 1}}`).Text("volume", "id")
	awaitVolume(t, u, id, "available")
	return id
}

func TestReservedAndReadOnlyVolume(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "read-only")
	id, server := availableVolume(t, u), bootServer(t, u, "")
	act, attachments := "POST"+volumesAPI+id+"/action", "POST"+serversAPI+server+"/os-volume_attachments"
	attach := `{"volumeAttachment": {"volumeId": "` + id + `"}}`
	u.Do(t, 202, act, `{"os-reserve": {}}`)
	u.Do(t, 400, attachments, attach)
	u.Do(t, 400, "DELETE"+volumesAPI+id, "")
	u.Do(t, 202, act, `{"os-unreserve": {}}`)
	u.Do(t, 400, act, `{"os-update_readonly_flag": {}}`)
	u.Do(t, 202, act, `{"os-update_readonly_flag": {"readonly": true}}`)
	u.Do(t, 200, attachments, attach)
	awaitVolume(t, u, id, "in-use")
	awaitIdleServer(t, u, serversAPI+server)
	awaitField(t, u, "True", "GET"+volumesAPI+id, "volume", "metadata", "readonly")
	awaitField(t, u, server, "GET /compute/v2.1/os-volumes/"+id, "volume", "attachments", 0, "serverId")
	awaitField(t, u, id, "GET /compute/v2.1/os-volumes?limit=0", "volumes", 0, "id")
	u.Do(t, 404, "GET"+volumesAPI, "")
	u.Do(t, 404, "GET /compute/v2.1/os-volumes", "", "OpenStack-API-Version", "compute 2.36")
	u.Do(t, 400, act, `{"os-update_readonly_flag": {"readonly": false}}`)
	u.Do(t, 400, act, `{"os-extend": {"new_size": 2}}`)

	if text := exportedText(t, u); !strings.Contains(text, "read_only = true") {
		t.Errorf("the attachment is not read-only:\n%s", text)
	}
}

func TestBadBlockDevices(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "bad-devices")
	id := availableVolume(t, u)
	for _, fields := range []string{
		`"source_type": "volume", "destination_type": "moon"`, `"source_type": "moon"`,
		`"source_type": "volume", "volume_size": -1`, `"source_type": "volume", "device_name": "v d"`,
		`"source_type": "blank", "destination_type": "volume", "volume_size": 1`,
	} {
		u.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, u, `, "block_device_mapping_v2": [{"uuid": "`+id+`", `+fields+`}]`))
	}
}

// TestVolumeBecomesAnImage loses the leader after the request, and in the end the image's file.
func TestVolumeBecomesAnImage(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet)
	u := c.NewUser(t, "golden")
	id, leader := availableVolume(t, u), c.Leader(t)
	upload := func(status int, format string) string {
		return imagesAPI + "/" + u.Do(t, status, "POST"+volumesAPI+id+"/action",
			`{"os-volume_upload_image": {"image_name": "golden", "disk_format": "`+format+`"}}`,
		).Text("os-volume_upload_image", "image_id")
	}
	upload(400, "vmdk")
	u.Do(t, 204, "DELETE"+upload(202, "qcow2"), "")
	awaitVolume(t, u, id, "available")
	image := upload(202, "qcow2")
	c.KillServer(leader)
	if err := c.StartServer(leader); err != nil {
		t.Fatal(err)
	}
	awaitImage(t, u, image, 200, `"status":"active"`, `"virtual_size":1073741824`)
	awaitVolume(t, u, id, "available")
	u.Do(t, 202, "DELETE"+volumesAPI+id, "") // No snapshot is left.
	serverFrom(t, u, image)
	checkLostFileIsReported(t, c, u, string(u.Do(t, 200, "GET"+image+"/file", "").Body))
}

func checkLostFileIsReported(t *testing.T, c *cloudtest.Cluster, u *cloudtest.User, content string) {
	says := func(want string, fails bool, args ...string) {
		t.Helper()
		if out, err := c.Command(args...).CombinedOutput(); !strings.Contains(string(out), want) || fails != (err != nil) {
			t.Errorf("%v: %v, want %q:\n%s", args, err, want, out)
		}
	}
	awaitCopies(t, c, content, 3)
	files, backup, archive := copiesOf(c, content), t.TempDir(), filepath.Join(t.TempDir(), "a.snapshot")
	name := filepath.Base(files[0])
	c.Run(t, "operator", "snapshot", "save", archive)
	drill := []string{"operator", "snapshot", "drill", archive, "-images", backup}
	says("lacks the content of 1 uploaded image", false, drill[:4]...)
	says(name+" is missing", true, drill...)
	for want, text := range map[string]string{" is damaged": content[1:], "has the content": content} {
		if err := os.WriteFile(filepath.Join(backup, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		says(want, text != content, drill...)
	}
	for ; len(files) > 0; files = copiesOf(c, content) { // A member may fetch it meanwhile.
		_ = os.Remove(files[0])
	}
	says("no member that answers has "+name, true, "doctor", filepath.Join(c.Dir, "fleet"))
	u.Do(t, 204, "PUT"+queueImage(t, u, "again", "qcow2")+"/file", content, asImageFile...)
	says("all have their files", false, "doctor", filepath.Join(c.Dir, "fleet"))
}
