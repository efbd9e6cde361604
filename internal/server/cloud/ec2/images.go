package ec2

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
)

// propertyDescription is the property in which Glance's clients have an image's description.
const propertyDescription = "description"

var imageStates = map[cloud.ImageStatus]string{
	cloud.ImageQueued: "pending", cloud.ImageSaving: "pending", cloud.ImageActive: "available",
	cloud.ImageDeactivated: "disabled", cloud.ImageKilled: "failed",
}

// image returns the image with an id, if it is the account's or shared.
func (r *request) image(id string) (*cloud.Image, error) {
	for _, image := range r.Images() {
		if images.id(image.ID) == id {
			return image, nil
		}
	}
	return nil, images.missing(id)
}

var imageListing = listing{kind: images, set: "imagesSet", ids: "ImageId", filters: map[string]string{
	"image-id": "imageId", "name": "name", "description": "description", "state": "imageState",
	"owner-id": "imageOwnerId", "is-public": "isPublic", "architecture": "architecture", "image-type": "imageType",
	"creation-date": "creationDate", "root-device-type": "rootDeviceType", "root-device-name": "rootDeviceName",
	"virtualization-type": "virtualizationType", "platform": "platform", "owner-alias": "imageOwnerAlias",
	"source-instance-id": "sourceInstanceId", "state-reason-message": "stateReason.message",
}}

func (r *request) describeImages(ctx context.Context) (fields, error) {
	var rows []row
	for _, image := range r.Images() {
		rows = append(rows, row{id: images.id(image.ID), describe: func() fields { return r.imageFields(image) }})
		if !r.isAskedFor(image) {
			rows[len(rows)-1].describe = nil
		}
	}
	return r.answer(ctx, imageListing, rows)
}

// isAskedFor reports whether an image passes the parameters Owner and ExecutableBy.
func (r *request) isAskedFor(image *cloud.Image) bool {
	owner, owners, users := r.accountOf(image.Address.Tenant()), r.list("Owner"), r.list("ExecutableBy")
	own := owner == r.account()
	return (len(owners) == 0 || slices.Contains(owners, owner) || own && slices.Contains(owners, "self")) &&
		(len(users) == 0 || image.Shared && slices.Contains(users, "all"))
}

func (r *request) imageFields(image *cloud.Image) fields {
	owner := r.accountOf(image.Address.Tenant())
	root := fields{"deleteOnTermination", true}
	if size := max(image.MinDiskGiB(), (image.VirtualSize+1<<30-1)>>30); size > 0 {
		root = append(root, "volumeSize", size)
	}
	all := fields{
		"imageId", images.id(image.ID), "name", image.Name, "description", image.Properties[propertyDescription],
		"imageState", imageStates[image.Status], "imageLocation", owner + "/" + image.Name, "imageOwnerId", owner,
		"isPublic", image.Shared, "creationDate", image.Created, "imageType", "machine",
		"architecture", architecture(image.Properties["hw_architecture"]), "virtualizationType", "hvm",
		"rootDeviceType", "ebs", "rootDeviceName", rootDevice,
		"blockDeviceMapping", []fields{{"deviceName", rootDevice, "ebs", root}}, "tagSet",
		tagSet(r.ownTags(image.Object)),
	}
	if image.Properties["os_type"] == "windows" {
		all = append(all, "platform", "windows")
	}
	if source := image.Properties[cloud.PropertyInstance]; source != "" && owner == r.account() {
		all = append(all, "sourceInstanceId", instances.id(source))
	}
	if image.Fault != "" {
		all = append(all, "stateReason", fields{"code", "Server.InternalError", "message", image.Fault})
	}
	return all
}

// createImage copies the root disk of an instance. The guest is never rebooted for that.
func (r *request) createImage(ctx context.Context) (fields, error) {
	s, err := r.server("InstanceId")
	tags, wrong := r.newTags(images, "snapshot") // An image has no snapshots of its own here.
	if err = cmp.Or(r.need("Name"), err, wrong); err != nil {
		return nil, err
	}
	n := cloud.NewSnapshot{Name: r.get("Name"), Attributes: withTags(nil, tags)}
	if text := r.get("Description"); text != "" {
		n.Properties = map[string]string{propertyDescription: text}
	}
	for _, image := range r.Images() {
		if image.Name == n.Name && image.Address.Tenant() == r.Tenant {
			return nil, fail("InvalidAMIName.Duplicate", "AMI name %s is already in use by AMI %s", n.Name,
				images.id(image.ID))
		}
	}
	if err := r.awaitUnseenWork(ctx, s); err != nil {
		return nil, err
	}
	uuid, err := r.Snapshot(ctx, s.ID, n)
	return fields{"imageId", images.id(uuid)}, err
}

func (r *request) deregisterImage(ctx context.Context) (fields, error) {
	image, err := r.image(r.get("ImageId"))
	if err = cmp.Or(r.need("ImageId"), err); err != nil {
		return nil, err
	}
	if err := r.requireOwn(images, r.get("ImageId"), image.Address); err != nil {
		return nil, err
	}
	return succeeded(r.DeleteImage(ctx, image.ID))
}
