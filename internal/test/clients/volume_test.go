package clients

import (
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/volumes"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/volumeattach"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

const volumesAPI = " /volume/v3/volumes/"

func awaitVolume(t *testing.T, u *cloudtest.User, id, status string) {
	t.Helper()
	awaitField(t, u, status, "GET"+volumesAPI+id, "volume", "status")
}

func TestLifeOfAVolume(t *testing.T) {
	t.Parallel()
	c, ctx := cloudtest.Shared(t), t.Context()
	u, other := c.NewUser(t, "disks"), c.NewUser(t, "disks-other")
	cinder, compute := gopher(t, u, openstack.NewBlockStorageV3), gopher(t, u, openstack.NewComputeV2)
	compute.Microversion = "2.79"
	id := orFatal(volumes.Create(ctx, cinder,
		volumes.CreateOpts{Size: 1, Name: "data", Metadata: map[string]string{"use": "db"}}, nil).Extract())(t).ID
	awaitVolume(t, u, id, "available")
	first, second := bootServer(t, u, ""), bootServer(t, u, "")
	attach, attachments := `{"volumeAttachment": {"volumeId": "`+id+`"}}`, "/os-volume_attachments"
	other.Do(t, 404, "DELETE"+volumesAPI+id, "")
	other.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, other, `, "block_device_mapping": [{"volume_id": "`+id+`"}]`))
	awaitField(t, other, "[]", "GET"+volumesAPI+"detail?all_tenants=1", "volumes")

	made := orFatal(volumeattach.Create(ctx, compute, first, volumeattach.CreateOpts{VolumeID: id}).Extract())(t)
	u.Do(t, 400, "POST"+serversAPI+second+attachments, attach)
	u.Do(t, 400, "DELETE"+volumesAPI+id, "")
	u.Do(t, 404, "DELETE"+serversAPI+second+attachments+"/"+id, "")
	awaitVolume(t, u, id, "in-use")
	u.Do(t, 400, "POST"+volumesAPI+id+"/action", `{"os-extend": {"new_size": 1}}`)
	u.Do(t, 202, "POST"+volumesAPI+id+"/action", `{"os-extend": {"new_size": 3}}`)
	awaitVolume(t, u, id, "in-use")
	all := orFatal(volumes.ExtractVolumes(orFatal(volumes.List(cinder,
		volumes.ListOpts{Metadata: map[string]string{"use": "db"}, Limit: 1}).AllPages(ctx))(t)))(t)
	if len(all) != 1 || all[0].Size != 3 || all[0].Attachments[0].ServerID != first ||
		all[0].Attachments[0].Device != made.Device {
		t.Errorf("the volumes are %+v, and the attachment was %+v", all, made)
	}

	removeServer(t, u, first)
	awaitVolume(t, u, id, "available")
	orFatal(volumeattach.Create(ctx, compute, second,
		volumeattach.CreateOpts{VolumeID: id, DeleteOnTermination: true}).Extract())(t)
	awaitVolume(t, u, id, "in-use")
	third := bootServer(t, u, `, "block_device_mapping_v2": [
		{"source_type": "blank", "destination_type": "volume", "volume_size": 1, "delete_on_termination": true}]`)
	awaitVolume(t, u, u.Do(t, 200, "GET"+serversAPI+third+attachments, "").Text("volumeAttachments", 0, "id"), "in-use")
	removeServer(t, u, second)
	removeServer(t, u, third)
	awaitField(t, u, "[]", "GET"+volumesAPI+"detail", "volumes")
}

func TestVolumesThatCantBeMade(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "no-disks")
	for fields, status := range map[string]int{
		`"name": "a"`: 400, `"size": 0`: 400, `"size": 2000000`: 400, `"size": 1, "colour": "red"`: 400,
		`"size": 1, "volume_type": "gold"`: 404, `"size": 1, "availability_zone": "moon"`: 400,
		`"size": 1, "backup_id": "b"`: 501, `"size": 1000000`: 413, `"size": 1, "imageRef": "none"`: 400,
		`"snapshot_id": "a"`: 404, `"source_volid": "a"`: 404, `"snapshot_id": "a", "source_volid": "b"`: 400,
	} {
		u.Do(t, status, "POST"+volumesAPI, `{"volume": {`+fields+`}}`)
	}
	u.Do(t, 406, "GET"+volumesAPI+"detail", "", "OpenStack-API-Version", "volume 3.71")
	quota := " /volume/v3/os-quota-sets/" + u.Do(t, 200, "GET /identity/v3/projects", "").Text("projects", 0, "id")
	cloudtest.Shared(t).NewAdmin(t, "no-disks-admin").Do(t, 200, "PUT"+quota, `{"quota_set": {"gigabytes": -1}}`)
	awaitField(t, u, "-1", "GET"+quota, "quota_set", "gigabytes")
	id := u.Do(t, 202, "POST"+volumesAPI, `{"volume": {"size": 1000000}}`).Text("volume", "id")
	awaitVolume(t, u, id, "error")
	r := u.Do(t, 200, "GET"+volumesAPI+id, "")
	if !strings.Contains(r.Text("volume", "novaplan:fault"), "no host has") {
		t.Errorf("the reason is missing: %s", r.Body)
	}
	u.Do(t, 202, "DELETE"+volumesAPI+id, "")
	u.Do(t, 404, "GET"+volumesAPI+id, "")
}

func TestQuotaOfVolumes(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, admin := c.NewUser(t, "few-disks"), c.NewAdmin(t, "few-disks-admin")
	quota := " /volume/v3/os-quota-sets/" + u.Do(t, 200, "GET /identity/v3/projects", "").Text("projects", 0, "id")
	u.Do(t, 403, "PUT"+quota, `{"quota_set": {"gigabytes": 2}}`)
	admin.Do(t, 200, "PUT"+quota, `{"quota_set": {"gigabytes": 2}}`)
	awaitField(t, u, "2", "GET"+quota, "quota_set", "gigabytes")
	u.Do(t, 413, "POST"+volumesAPI, `{"volume": {"size": 3}}`)
	admin.Do(t, 200, "PUT"+quota, `{"quota_set": {"gigabytes": -1}}`)
	awaitField(t, u, "-1", "GET"+quota, "quota_set", "gigabytes")
	admin.Do(t, 200, "DELETE"+quota, "")
	awaitField(t, u, "102400", "GET /volume/v3/limits", "limits", "absolute", "maxTotalVolumeGigabytes")
}
