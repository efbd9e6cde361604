package ec2

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// attrVolumeType is the type that a client has named, and expects to read again. All volumes are alike here.
const attrVolumeType = "ec2:volume_type"

// volumeStates are the state of a volume and that of its attachment.
var volumeStates = map[cloud.VolumeStatus][2]string{
	cloud.VolumeCreating: {"creating"}, cloud.VolumeAvailable: {"available"}, cloud.VolumeDeleting: {"deleting"},
	cloud.VolumeAttaching: {"in-use", "attaching"}, cloud.VolumeInUse: {"in-use", "attached"},
	cloud.VolumeDetaching: {"in-use", "detaching"}, cloud.VolumeError: {"error"}, cloud.VolumeErrorDeleting: {"error"},
}

func statesOfVolume(vol *cloud.Volume) (own, attachment string) {
	status := vol.Status
	if (status == cloud.VolumeExtending || status == cloud.VolumeUploading) && vol.Server != nil {
		status = cloud.VolumeInUse
	}
	return cmp.Or(volumeStates[status][0], "available"), cmp.Or(volumeStates[status][1], "attaching")
}

// volume returns the account's volume that the parameter VolumeId names.
func (r *request) volume() (*cloud.Volume, error) {
	if err := r.need("VolumeId"); err != nil {
		return nil, err
	}
	for _, vol := range r.Volumes() {
		if volumes.id(vol.ID) == r.get("VolumeId") {
			return vol, nil
		}
	}
	return nil, volumes.missing(r.get("VolumeId"))
}

func tagsOfVolume(vol *cloud.Volume) map[string]string {
	return withName(tagsOfObject(vol.Object), vol.Name, "")
}

// deviceOf returns the name that the client has asked for. As in EC2, the guest may have another.
func deviceOf(vol *cloud.Volume) string { return cmp.Or(vol.Attribute(cloud.AttrDevice), vol.Device) }

func attachmentFields(vol *cloud.Volume, instanceID, status string) fields {
	return fields{
		"volumeId", volumes.id(vol.ID), "instanceId", instanceID, "device", deviceOf(vol), "status", status,
		"attachTime", vol.Updated, "deleteOnTermination", vol.DeleteOnTermination,
	}
}

// devicesOf describes the volumes of a server. A root disk from the instance type is none.
func (r *request) devicesOf(s *cloud.Server) (all []fields) {
	for _, vol := range r.VolumesOf(s) {
		_, status := statesOfVolume(vol)
		all = append(all, fields{"deviceName", deviceOf(vol), "ebs", fields{
			"volumeId", volumes.id(vol.ID), "status", status, "attachTime", vol.Updated,
			"deleteOnTermination", vol.DeleteOnTermination,
		}})
	}
	return all
}

func (r *request) volumeFields(vol *cloud.Volume) fields {
	status, attached := statesOfVolume(vol)
	zone := vol.Attribute(cloud.AttrZone)
	from := vol.Attribute(cloud.AttrSnapshot)
	if from != "" {
		from = snapshots.id(from)
	}
	var attachments []fields
	if s := vol.Server; s != nil {
		attachments = []fields{attachmentFields(vol, instances.id(s.ID), attached)}
		if zone == "" && s.Host != nil {
			zone = r.ZoneOf(s.Host)
		}
	}
	return fields{
		"volumeId", volumes.id(vol.ID), "size", vol.GiB, "availabilityZone", zone, "status", status,
		"createTime", vol.Created, "volumeType", cmp.Or(vol.Attribute(attrVolumeType), "standard"),
		"snapshotId", alwaysText(from), "encrypted", false, "multiAttachEnabled", false, "attachmentSet", attachments,
		"tagSet", tagSet(tagsOfVolume(vol)),
	}
}

var volumeListing = listing{kind: volumes, set: "volumeSet", ids: "VolumeId", filters: map[string]string{
	"volume-id": "volumeId", "size": "size", "status": "status", "availability-zone": "availabilityZone",
	"create-time": "createTime", "volume-type": "volumeType", "encrypted": "encrypted", "snapshot-id": "snapshotId",
	"attachment.instance-id": "attachmentSet.instanceId", "attachment.device": "attachmentSet.device",
	"attachment.status":                "attachmentSet.status",
	"attachment.delete-on-termination": "attachmentSet.deleteOnTermination",
}}

func (r *request) describeVolumes(ctx context.Context) (fields, error) {
	var rows []row
	for _, vol := range r.Volumes() {
		rows = append(rows, row{id: volumes.id(vol.ID), describe: func() fields { return r.volumeFields(vol) }})
	}
	return r.answer(ctx, volumeListing, rows)
}

// newVolume returns a request for a volume with tags. snapshot is an id or "".
func (r *request) newVolume(gib int, volumeType, snapshot string, tags map[string]string) (*cloud.NewVolume, error) {
	name, tags, err := takeName(tags, "")
	n := &cloud.NewVolume{Name: name, GiB: int64(gib), Attributes: withTags(nil, tags)}
	if !slices.Contains([]string{"", "standard", "gp2", "gp3", "st1", "sc1"}, volumeType) {
		return nil, invalidValue("VolumeType", volumeType, "No volume has provisioned IOPS here.")
	} else if volumeType != "" {
		n.Attributes[attrVolumeType] = volumeType
	}
	if snapshot != "" {
		s, err := r.snapshot(snapshot)
		if err != nil {
			return nil, err
		}
		n.Snapshot = s.ID
	}
	return n, err
}

func (r *request) createVolume(ctx context.Context) (fields, error) {
	tags, err := r.newTags(volumes)
	if !r.has("SnapshotId") {
		err = cmp.Or(r.need("Size"), err)
	}
	if err = cmp.Or(r.need("AvailabilityZone"), err); err != nil {
		return nil, err
	}
	zone := r.get("AvailabilityZone")
	if !slices.Contains(r.zoneNames(), zone) {
		return nil, fail("InvalidZone.NotFound", "The zone '%.80s' does not exist.", zone)
	}
	n, err := r.newVolume(r.count("Size"), r.get("VolumeType"), r.get("SnapshotId"), tags)
	if err != nil {
		return nil, err
	}
	attributes, before, done, err := r.once("volume")
	defer done()
	if err != nil {
		return nil, err
	}
	var vol *cloud.Volume
	n.Attributes[cloud.AttrZone] = zone
	if len(before) > 0 {
		vol, err = r.Volume(before[0].ID)
	} else {
		maps.Copy(n.Attributes, attributes)
		vol, err = r.CreateVolume(ctx, *n)
	}
	if err != nil {
		return nil, codes{cloud.OverQuota: "VolumeLimitExceeded", cloud.WrongState: "IncorrectState"}.apply(err)
	}
	return r.volumeFields(vol), nil
}

// setVolumes adds the new volumes of a launch. The root disk becomes one if its mapping has a size or a snapshot, or
// lets it outlive the instance. Clients read the size back from that volume.
func (r *request) setVolumes(l *cloud.Launch, flavor *spec.Flavor, image *cloud.Image) error {
	tags, err := r.newTags(volumes, instances.resource)
	if err != nil {
		return err
	}
	var seen []string
	for _, m := range r.structs("BlockDeviceMapping") {
		n, err := r.newVolume(m.count("Ebs.VolumeSize"), m.get("Ebs.VolumeType"), m.get("Ebs.SnapshotId"), tags)
		if err != nil {
			return err
		}
		a := cloud.Attachment{New: n, Device: m.get("DeviceName"), Boot: m.get("DeviceName") == rootDevice}
		a.DeleteOnTermination = !m.has("Ebs.DeleteOnTermination") || m.flag("Ebs.DeleteOnTermination")
		if a.Device == "" || slices.Contains(seen, a.Device) || !a.Boot && n.GiB == 0 && n.Snapshot == "" {
			return fail("InvalidBlockDeviceMapping",
				"Each volume needs a DeviceName of its own, and Ebs.VolumeSize or Ebs.SnapshotId.")
		}
		switch seen = append(seen, a.Device); {
		case !a.Boot || n.Snapshot != "":
		case image.HasVolumes():
			n.Image = image.ID
		case a.DeleteOnTermination && n.GiB == 0:
			continue
		default:
			n.Image, n.Pool = image.ID, flavor.ExtraSpecs[cloud.PoolKey]
			n.GiB = cmp.Or(n.GiB, int64(flavor.Disk+1023)>>10)
		}
		l.Volumes = append(l.Volumes, a)
	}
	return nil
}

var volumeCodes = codes{cloud.InUse: "VolumeInUse", cloud.WrongState: "IncorrectState"}

func (r *request) attachVolume(ctx context.Context) (fields, error) {
	vol, err := r.volume()
	s, unfit := r.server("InstanceId")
	if err = cmp.Or(r.need("Device"), err, unfit); err != nil {
		return nil, err
	}
	device := r.get("Device")
	if device == rootDevice || slices.ContainsFunc(r.VolumesOf(s), func(other *cloud.Volume) bool {
		return other.ID != vol.ID && deviceOf(other) == device
	}) {
		return nil, invalidValue("Device", device, "The attachment point is already in use.")
	}
	if err := r.awaitUnseenWork(ctx, s); err != nil {
		return nil, err
	}
	if err := r.AttachVolume(ctx, s.ID, cloud.Attachment{Volume: vol.ID, Device: device}); err != nil {
		return nil, volumeCodes.apply(err)
	}
	if vol, err = r.volume(); err != nil {
		return nil, err
	}
	return attachmentFields(vol, instances.id(s.ID), "attaching"), nil
}

func (r *request) detachVolume(ctx context.Context) (fields, error) {
	vol, err := r.volume()
	if err != nil {
		return nil, err
	} else if vol.Server == nil {
		return nil, fail("IncorrectState", "Volume '%s' is not attached.", r.get("VolumeId"))
	}
	id := instances.id(vol.Server.ID)
	if cmp.Or(r.get("InstanceId"), id) != id || cmp.Or(r.get("Device"), deviceOf(vol)) != deviceOf(vol) {
		return nil, fail("InvalidAttachment.NotFound", "Volume '%s' is attached to %s as %s.",
			r.get("VolumeId"), id, deviceOf(vol))
	}
	if err := r.awaitUnseenWork(ctx, vol.Server); err != nil {
		return nil, err
	}
	err = r.DetachVolume(ctx, vol.Server.ID, vol.ID)
	return attachmentFields(vol, id, "detaching"), codes{cloud.InUse: "IncorrectState"}.apply(err)
}

func (r *request) deleteVolume(ctx context.Context) (fields, error) {
	vol, err := r.volume()
	if err != nil {
		return nil, err
	}
	return succeeded(volumeCodes.apply(r.DeleteVolume(ctx, vol.ID)))
}

// modifyVolume grows a volume, also a root volume in use.
func (r *request) modifyVolume(ctx context.Context) (fields, error) {
	vol, err := r.volume()
	if err != nil {
		return nil, err
	}
	if has := r.volumeFields(vol).text("volumeType"); cmp.Or(r.get("VolumeType"), has) != has {
		return nil, fail("UnsupportedOperation", "Only the size of a volume can be modified: all types are alike here.")
	} else if err := r.need("Size"); err != nil {
		return nil, err
	}
	if err := r.ExtendVolume(ctx, vol.ID, int64(r.count("Size"))); err != nil {
		return nil, volumeCodes.apply(err)
	}
	if vol, err = r.volume(); err != nil {
		return nil, err
	}
	return fields{"volumeModification", modificationOf(vol)}, nil
}

// modificationOf describes the last extension of a volume, or returns nil.
func modificationOf(vol *cloud.Volume) fields {
	target, err := strconv.ParseInt(vol.Attribute(cloud.AttrExtendedTo), 10, 64)
	all := fields{"volumeId", volumes.id(vol.ID), "targetSize", target}
	switch {
	case err != nil:
		return nil
	case vol.Status == cloud.VolumeExtending:
		return append(all, "modificationState", "modifying")
	case vol.GiB >= target:
		return append(all, "modificationState", "completed", "progress", 100)
	}
	return append(all, "modificationState", "failed", "statusMessage", cmp.Or(vol.Fault, &state.Fault{}).Message)
}

var modificationListing = listing{
	kind: volumes, set: "volumeModificationSet", ids: "VolumeId", filters: map[string]string{
		"volume-id": "volumeId", "modification-state": "modificationState", "target-size": "targetSize",
	},
}

func (r *request) describeVolumesModifications(ctx context.Context) (fields, error) {
	var rows []row
	named := r.list("VolumeId")
	for _, vol := range r.Volumes() {
		if id, f := volumes.id(vol.ID), modificationOf(vol); f != nil {
			rows = append(rows, rowOf(id, "", f))
		} else if slices.Contains(named, id) {
			return nil, fail("InvalidVolumeModification.NotFound", "The volume '%s' was never modified.", id)
		}
	}
	return r.answer(ctx, modificationListing, rows)
}
