package clients

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/volumes"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const onSCSI = `"hw_disk_bus":"scsi"`

// checkGuestsGetSCSI builds a server from an image. A snapshot inherits the properties that the record has for it.
func checkGuestsGetSCSI(t *testing.T, u *cloudtest.User, image string) {
	t.Helper()
	awaitImage(t, u, image, 200, `"status":"active"`, onSCSI)
	awaitImage(t, u, snapshotOf(t, u, serverFrom(t, u, image), `{"createImage": {"name": "next"}}`), 200,
		`"status":"active"`, onSCSI)
}

func TestPacker(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	packer, u := cloudtest.Program(t, "packer", "packer"), cloudtest.Shared(t).NewUser(t, "packer")
	builder := func(name, more string) string {
		return fmt.Sprintf(`{"type": "openstack", "name": %q, "image_name": %[1]q, "source_image_name": "debian",
			"flavor": "m1.tiny", "networks": [%q], "communicator": "none", "image_tags": ["golden"],
			"metadata": {%s, "os_distro": "debian"}%s}`, name, newNova(t, u).idOf("networks", "lan"), onSCSI, more)
	}
	template := filepath.Join(t.TempDir(), "golden.json")
	if err := os.WriteFile(template, []byte(`{"builders": [`+builder("plain", "")+", "+
		builder("from-volume", `, "use_blockstorage_volume": true, "volume_size": 1`)+"]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	build := u.Command(packer, "build", "-color=false", template)
	build.Env = append(build.Env, "CHECKPOINT_DISABLE=1") // Otherwise it asks its makers for updates.
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	awaitField(t, u, "[]", "GET"+volumesAPI+"detail", "volumes")
	awaitField(t, u, "[]", "GET"+serversAPI+"detail", "servers")
	checkGuestsGetSCSI(t, u, imageNamed(t, u, "plain"))
	awaitImage(t, u, imageNamed(t, u, "from-volume"), 200, `"status":"active"`, `"golden"`, onSCSI)
}

func TestASnapshotTakesHardwareProperties(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "snapshot-hardware")
	const take = `{"createImage": {"name": "golden", "metadata": {` + onSCSI + `}}}`
	checkGuestsGetSCSI(t, u, snapshotOf(t, u, serversAPI+bootServer(t, u, ""), take))
	onVolume := bootServer(t, u, bootsFrom("image", path.Base(imageNamed(t, u, "debian"))))
	checkGuestsGetSCSI(t, u, snapshotOf(t, u, serversAPI+onVolume, take))
}

// TestAnImageFromABootVolume makes the calls of Packer's plugin, which deletes the server before the upload, and those
// of Packer 1.6, which detaches the volume instead. The server is made as by Rancher's driver.
func TestAnImageFromABootVolume(t *testing.T) {
	t.Parallel()
	ctx, u := t.Context(), cloudtest.Shared(t).NewUser(t, "boot-volume-image")
	n, cinder := newNova(t, u), gopher(t, u, openstack.NewBlockStorageV3)
	id := orFatal(volumes.Create(ctx, cinder,
		volumes.CreateOpts{Size: 1, ImageID: n.idOf("images", "debian")}, nil).Extract())(t).ID
	boot := func() string {
		awaitVolume(t, u, id, "available")
		server := u.Do(t, 202, "POST /compute/v2.1/os-volumes_boot", fmt.Sprintf(`{"server": {"name": "build",
			"flavorRef": %q, "imageRef": "", "block_device_mapping_v2": [{"boot_index": 0, "source_type": "volume",
			"destination_type": "volume", "uuid": %q}]}}`, n.idOf("flavors", "m1.tiny"), id)).Text("server", "id")
		n.await(server, "ACTIVE")
		return server
	}
	server, act := boot(), "POST"+volumesAPI+id+"/action"
	power := func(action, status string) {
		u.Do(t, 202, "POST"+serversAPI+server+"/action", `{"`+action+`": null}`)
		n.await(server, status)
	}
	n.refused(400, "Stop it first", volumes.Detach(ctx, cinder, id, volumes.DetachOpts{}).Err)
	power("os-stop", "SHUTOFF")
	n.ok(volumes.Detach(ctx, cinder, id, volumes.DetachOpts{}).Err)
	awaitVolume(t, u, id, "available")
	u.Do(t, 400, "DELETE"+volumesAPI+id, "") // The server still has it.
	u.Do(t, 400, "POST"+serversAPI+bootServer(t, u, "")+"/os-volume_attachments",
		`{"volumeAttachment": {"volumeId": "`+id+`"}}`)
	power("os-start", "ACTIVE")
	power("os-stop", "SHUTOFF")
	awaitVolume(t, u, id, "in-use")
	n.delete(server)

	u.Do(t, 400, act, `{"os-set_image_metadata": {"metadata": {"hw_disk_bus": "tape"}}}`)
	n.ok(volumes.SetImageMetadata(ctx, cinder, id,
		volumes.ImageMetadataOpts{Metadata: map[string]string{"hw_disk_bus": "scsi", "draft": "yes"}}).Err)
	u.Do(t, 200, act, `{"os-unset_image_metadata": {"key": "draft"}}`)
	u.Do(t, 404, act, `{"os-unset_image_metadata": {"key": "draft"}}`)
	image := orFatal(volumes.UploadImage(ctx, cinder, id, volumes.UploadImageOpts{ImageName: "golden"}).Extract())(t)
	awaitImage(t, u, imagesAPI+"/"+image.ImageID, 200, `"status":"active"`, onSCSI)
	awaitImage(t, u, snapshotOf(t, u, serversAPI+boot(), `{"createImage": {"name": "booted"}}`), 200,
		`"status":"active"`, onSCSI)
	clone := orFatal(volumes.Create(ctx, cinder, volumes.CreateOpts{SourceVolID: id}, nil).Extract())(t)
	awaitImage(t, u, volumesAPI+clone.ID, 200, onSCSI)
}
