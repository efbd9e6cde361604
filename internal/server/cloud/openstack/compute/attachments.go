package compute

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/volume"
)

func addAttachmentRoutes(s *rest.Service) {
	for pattern, h := range volume.NovaProxies() {
		s.Handle(pattern, between(minVersion, lastImageProxy, h)) // Nova dropped them together.
	}
	const path = " /v2.1/servers/{id}/os-volume_attachments"
	s.Handle("GET"+path, withServer(func(r *rest.Request, s *cloud.Server) error {
		show := func(vol *cloud.Volume) rest.Object { return showAttachment(r, vol) }
		return r.OK(rest.Object{"volumeAttachments": rest.Map(r.View.VolumesOf(s), show)})
	}))
	s.Handle("POST"+path, withServer(attachVolume))
	s.Handle("GET"+path+"/{volume}", withServer(func(r *rest.Request, s *cloud.Server) error {
		return replyWithAttachment(r, s, r.PathValue("volume"))
	}))
	s.Handle("PUT"+path+"/{volume}", withServer(updateAttachment))
	s.Handle("DELETE"+path+"/{volume}", withServer(func(r *rest.Request, s *cloud.Server) error {
		return accepted(r, r.View.DetachVolume(r.Context(), s.ID, r.PathValue("volume")))
	}))
}

func showAttachment(r *rest.Request, vol *cloud.Volume) rest.Object {
	o := rest.Object{"serverId": vol.Server.ID, "volumeId": vol.ID, "device": vol.Device}
	if r.Version < 89 {
		o["id"] = vol.ID
	}
	addSince(r, o, 70, "tag", rest.OrNull(vol.Attribute(state.AttrVolumeTag)))
	addSince(r, o, 79, "delete_on_termination", vol.DeleteOnTermination)
	addSince(r, o, 89, "attachment_id", r.View.AttachmentID(vol))
	addSince(r, o, 89, "bdm_uuid", r.View.AttachmentID(vol))
	return o
}

func replyWithAttachment(r *rest.Request, s *cloud.Server, id string) error {
	vol, err := r.View.AttachedVolume(s, id)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"volumeAttachment": showAttachment(r, vol)})
}

// volumeAttachment is the body of a new or edited attachment.
type volumeAttachment struct {
	VolumeID string `json:"volumeId"`
	// As in Nova with libvirt, the answer tells the name that it really gets.
	Device              string     `json:"device"`
	Tag                 string     `json:"tag"`
	DeleteOnTermination *rest.Bool `json:"delete_on_termination"`
	// An edit may repeat the attachment's current values.
	ID       string `json:"id"`
	ServerID string `json:"serverId"`
}

var devicePath = lazy.Regexp(`^(/dev/[a-z]+[0-9]*)?$`)

func decodeAttachment(r *rest.Request, deletionSince int) (a volumeAttachment, err error) {
	err = r.Decode(&struct {
		Attachment *volumeAttachment `json:"volumeAttachment"`
	}{&a})
	switch {
	case err != nil:
		return a, err
	case a.VolumeID == "":
		return a, rest.Required("volumeId")
	case !devicePath().MatchString(a.Device):
		return a, cloud.Errorf(cloud.Invalid, "The supplied device path (%.80s) is invalid.", a.Device)
	}
	return a, cmp.Or(checkDeviceTag(r, a.Tag, 49),
		requireVersion(r, "delete_on_termination", deletionSince, a.DeleteOnTermination != nil))
}

func attachVolume(r *rest.Request, s *cloud.Server) error {
	a, err := decodeAttachment(r, 79)
	if err == nil {
		err = r.View.AttachVolume(r.Context(), s.ID,
			cloud.Attachment{
				Volume: a.VolumeID, DeleteOnTermination: a.DeleteOnTermination != nil && bool(*a.DeleteOnTermination),
				Tag: a.Tag,
			})
	}
	if err == nil {
		s, err = r.View.Server(s.ID)
	}
	if err != nil {
		return err
	}
	return replyWithAttachment(r, s, a.VolumeID)
}

func updateAttachment(r *rest.Request, s *cloud.Server) error {
	a, err := decodeAttachment(r, 85)
	vol, missing := r.View.AttachedVolume(s, r.PathValue("volume"))
	switch err = cmp.Or(err, missing); {
	case err != nil:
		return err
	case a.VolumeID != vol.ID:
		return cloud.Errorf(cloud.NotImplemented, "Volumes can't be swapped. Detach one, and attach the other.")
	case cmp.Or(a.ID, vol.ID) != vol.ID || cmp.Or(a.ServerID, s.ID) != s.ID ||
		cmp.Or(a.Device, vol.Device) != vol.Device || a.Tag != "" && a.Tag != vol.Attribute(state.AttrVolumeTag):
		return cloud.Errorf(cloud.Invalid, "Only delete_on_termination can be changed.")
	case a.DeleteOnTermination == nil:
		return accepted(r, nil)
	}
	return accepted(r, r.View.SetDeleteOnTermination(r.Context(), s, vol.ID, bool(*a.DeleteOnTermination)))
}
