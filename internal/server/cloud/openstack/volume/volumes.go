package volume

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addVolumeRoutes(s *rest.Service) {
	s.Handle("GET /v3/volumes", listVolumes(showBriefly))
	s.Handle("GET /v3/volumes/detail", listVolumes(showVolume))
	s.Handle("POST /v3/volumes", createVolume)
	s.Handle("GET /v3/volumes/{id}", replyWithVolume)
	s.Handle("PUT /v3/volumes/{id}", updateVolume)
	s.Handle("DELETE /v3/volumes/{id}", func(r *rest.Request) error {
		return accepted(r, r.View.DeleteVolume(r.Context(), r.PathValue("id")))
	})
	s.Handle("POST /v3/volumes/{id}/action", serveAction)
}

func replyWithVolume(r *rest.Request) error {
	vol, err := r.View.Volume(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"volume": showVolume(r, vol)})
}

func showBriefly(r *rest.Request, vol *cloud.Volume) rest.Object {
	path := r.View.ProjectID(vol.Address.Tenant()) + "/volumes/" + vol.ID
	return rest.Object{"id": vol.ID, "name": vol.Name, "links": []rest.Object{
		{"rel": "self", "href": r.Link("/v3/" + path)}, {"rel": "bookmark", "href": r.Link("/" + path)},
	}}
}

func showVolume(r *rest.Request, vol *cloud.Volume) rest.Object {
	o := rest.Object{
		"id": vol.ID, "name": vol.Name, "links": showBriefly(r, vol)["links"], "size": vol.GiB, "status": vol.Status,
		"description": rest.OrNull(vol.Attribute(cloud.AttrDescription)), "metadata": metadataOf(vol),
		"availability_zone": zoneOf(vol), "volume_type": typeName(vol.Pool), "attachments": []rest.Object{},
		"created_at": rest.MicroTime(vol.Created), "updated_at": rest.MicroTime(vol.Updated), "user_id": "",
		"os-vol-tenant-attr:tenant_id": r.View.ProjectID(vol.Address.Tenant()),
		"bootable":                     "false", "encrypted": false, "multiattach": false,
		"snapshot_id": nil, "source_volid": nil, "consistencygroup_id": nil, "replication_status": nil,
	}
	if vol.Object != nil && vol.Object.User != "" {
		o["user_id"] = "np_" + vol.Object.User
	}
	if vol.Fault != nil { // Cinder has no place for the reason, and `openstack volume show` prints any field.
		o["novaplan:fault"] = cloud.Sentences(vol.Fault.Message, vol.Fault.Detail...)
	}
	if s := vol.Server; s != nil && vol.Status != cloud.VolumeAttaching && vol.Status != cloud.VolumeCreating {
		attachment := rest.Object{
			"id": vol.ID, "volume_id": vol.ID, "attachment_id": r.View.AttachmentID(vol), "server_id": s.ID,
			"device": vol.Device, "attached_at": rest.MicroTime(vol.Updated), "host_name": nil,
		}
		if s.Host != nil && r.View.IsAdmin() {
			attachment["host_name"] = s.Host.Name
		}
		o["attachments"] = []rest.Object{attachment}
	}
	return o
}

func zoneOf(vol *cloud.Volume) string {
	return cmp.Or(vol.Attribute(cloud.AttrZone), cloud.DefaultZone)
}

// labels are the fields that only describe a volume. Each has an older name too.
type labels struct {
	Name           rest.Optional     `json:"name"`
	OldName        rest.Optional     `json:"display_name"`
	Description    rest.Optional     `json:"description"`
	OldDescription rest.Optional     `json:"display_description"`
	Metadata       map[string]string `json:"metadata"`
}

func (l *labels) applyTo(p *state.Put) error {
	p.Name = *cmp.Or(l.Name.Value, l.OldName.Value, &p.Name)
	if description := cmp.Or(l.Description.Value, l.OldDescription.Value); description != nil {
		cloud.SetAttribute(p, cloud.AttrDescription, *description)
	}
	if err := cloud.CheckLabels(p.Name, p.Attributes[cloud.AttrDescription]); err != nil || l.Metadata == nil {
		return err
	}
	return setMetadata(p, l.Metadata)
}

type newVolume struct {
	labels
	Size *rest.Int `json:"size"`
	Type string    `json:"volume_type"`
	Zone string    `json:"availability_zone"`
	// These must be empty.
	Snapshot         string    `json:"snapshot_id"`
	Source           string    `json:"source_volid"`
	Image            string    `json:"imageRef"`
	OtherImage       string    `json:"image_id"`
	Backup           string    `json:"backup_id"`
	Replica          string    `json:"source_replica"`
	Group            string    `json:"group_id"`
	ConsistencyGroup string    `json:"consistencygroup_id"`
	Multiattach      rest.Bool `json:"multiattach"`
	// Older clients send these, and Cinder ignores them too.
	Status       string `json:"status"`
	AttachStatus string `json:"attach_status"`
	User         string `json:"user_id"`
	Project      string `json:"project_id"`
}

func (n *newVolume) check(v *cloud.View) error {
	_, unknownZone := v.Zones().Named("", n.Zone, v.Tenant)
	switch {
	case n.Snapshot+n.Source+n.Image+n.OtherImage+n.Backup+n.Replica != "":
		return cloud.Errorf(cloud.NotImplemented, "A new volume is empty: it can't be made from an image or a copy.")
	case n.Group+n.ConsistencyGroup != "" || bool(n.Multiattach):
		return cloud.Errorf(cloud.NotImplemented, "A volume is in no group, and is attached to one server at most.")
	case n.Size == nil:
		return rest.Required("size")
	case n.Zone != "" && n.Zone != cloud.DefaultZone && unknownZone != nil:
		return cloud.Errorf(cloud.Invalid, "Availability zone %.80q is invalid.", n.Zone)
	}
	return nil
}

func createVolume(r *rest.Request) error {
	var body struct {
		Volume newVolume      `json:"volume"`
		Hints  map[string]any `json:"OS-SCH-HNT:scheduler_hints"`
	}
	n, labelled := &body.Volume, state.Put{}
	if err := cmp.Or(r.Decode(&body), n.check(r.View), n.applyTo(&labelled)); err != nil {
		return err
	}
	if len(body.Hints) > 0 {
		return cloud.Errorf(cloud.NotImplemented, "Volumes take no scheduler hints: the type names their pool.")
	}
	pool, err := poolOfType(r.View, n.Type)
	if err != nil {
		return err
	}
	cloud.SetAttribute(&labelled, cloud.AttrZone, n.Zone)
	vol, err := r.View.CreateVolume(r.Context(),
		cloud.NewVolume{Name: labelled.Name, GiB: int64(*n.Size), Pool: pool.Name, Attributes: labelled.Attributes})
	if err != nil {
		return asCinder(err)
	}
	return r.Reply(http.StatusAccepted, rest.Object{"volume": showVolume(r, vol)})
}

func updateVolume(r *rest.Request) error {
	var body struct {
		Volume *labels `json:"volume"`
	}
	if err := r.Decode(&body); err != nil || body.Volume == nil {
		return cmp.Or(err, rest.Required("volume"))
	}
	if err := r.View.UpdateVolume(r.Context(), r.PathValue("id"), func(_ *cloud.Volume, p *state.Put) error {
		return body.Volume.applyTo(p)
	}); err != nil {
		return asCinder(err)
	}
	return replyWithVolume(r)
}

func serveAction(r *rest.Request) error {
	var body map[string]json.RawMessage
	id := r.PathValue("id")
	if _, err := r.View.Volume(id); err != nil {
		return err
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	if _, force := body["os-force_delete"]; force && len(body) == 1 {
		return accepted(r, r.View.DeleteVolume(r.Context(), id))
	}
	if body["os-extend"] == nil || len(body) != 1 {
		return cloud.Errorf(cloud.NotImplemented, "The actions of a volume are os-extend and os-force_delete.")
	}
	var extend struct {
		Size rest.Int `json:"new_size"`
	}
	if err := rest.Unmarshal(body["os-extend"], &extend); err != nil {
		return err
	}
	return accepted(r, r.View.ExtendVolume(r.Context(), id, int64(extend.Size)))
}
