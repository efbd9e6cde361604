package volume

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

type snapshot = *cloud.VolumeSnapshot

var snapshots = resource[snapshot]{
	name: "snapshot", own: (*cloud.View).VolumeSnapshots, all: (*cloud.View).AllVolumeSnapshots,
	find: (*cloud.View).VolumeSnapshot, update: (*cloud.View).UpdateVolumeSnapshot, show: showSnapshot,
	address: func(s snapshot) spec.Address { return s.Address },
	object:  func(s snapshot) *state.Object { return s.Object },
	fields: map[string]func(snapshot) string{
		"id":           func(s snapshot) string { return s.ID },
		"name":         func(s snapshot) string { return s.Name },
		"display_name": func(s snapshot) string { return s.Name },
		"status":       func(s snapshot) string { return string(s.Status) },
		"size":         func(s snapshot) string { return strconv.FormatInt(s.GiB, 10) },
		"volume_id":    func(s snapshot) string { return s.VolumeID },
		"created_at":   func(s snapshot) string { return fmt.Sprint(rest.MicroTime(s.Created)) },
	},
}

func addSnapshotRoutes(s *rest.Service) {
	snapshots.addRoutes(s, showSnapshotBriefly)
	s.Handle("POST /v3/snapshots", createSnapshot)
	s.Handle("DELETE /v3/snapshots/{id}", deleteSnapshot)
	s.Handle("POST /v3/snapshots/{id}/action", func(r *rest.Request) error {
		var body map[string]json.RawMessage
		if err := r.Decode(&body); err != nil {
			return err
		}
		if _, force := body["os-force_delete"]; !force || len(body) != 1 {
			return cloud.Errorf(cloud.NotImplemented, "The only action of a snapshot is os-force_delete.")
		}
		return deleteSnapshot(r)
	})
}

func showSnapshotBriefly(r *rest.Request, s snapshot) rest.Object {
	return withoutExtensions(showSnapshot(r, s))
}

func showSnapshot(r *rest.Request, s snapshot) rest.Object {
	const extended = "os-extended-snapshot-attributes:"
	o := rest.Object{
		"id": s.ID, "name": s.Name, "volume_id": s.VolumeID, "size": s.GiB, "status": s.Status,
		"description": rest.OrNull(s.Attribute(cloud.AttrDescription)), "metadata": metadataOf(s.Object),
		"created_at": rest.MicroTime(s.Created), "updated_at": rest.MicroTime(s.Updated),
		extended + "project_id": r.View.ProjectID(s.Address.Tenant()), extended + "progress": "0%",
	}
	if r.Version >= 41 {
		o["user_id"] = userOf(s.Object)
	}
	if s.Have != nil {
		o[extended+"progress"] = "100%"
	}
	if s.Fault != nil {
		o["novaplan:fault"] = cloud.Sentences(s.Fault.Message, s.Fault.Detail...)
	}
	return o
}

// forceVersion is the microversion from which a volume in use needs no force.
const forceVersion = 66

func createSnapshot(r *rest.Request) error {
	s, err := takeSnapshot(r)
	if err != nil {
		return asCinder(err)
	}
	return r.Reply(http.StatusAccepted, rest.Object{"snapshot": showSnapshotBriefly(r, s)})
}

func takeSnapshot(r *rest.Request) (snapshot, error) {
	var body struct {
		Snapshot struct {
			labels
			Volume rest.Optional `json:"volume_id"`
			Force  rest.Bool     `json:"force"`
		} `json:"snapshot"`
	}
	n, labelled := &body.Snapshot, state.Put{}
	if err := cmp.Or(r.Decode(&body), n.applyTo(&labelled)); err != nil || n.Volume.Value == nil {
		return nil, cmp.Or(err, rest.Required("volume_id"))
	}
	return r.View.CreateVolumeSnapshot(r.Context(), cloud.NewVolumeSnapshot{
		Volume: *n.Volume.Value, Name: labelled.Name, Force: bool(n.Force) || r.Version >= forceVersion,
		Attributes: labelled.Attributes,
	})
}

func deleteSnapshot(r *rest.Request) error {
	return accepted(r, r.View.DeleteVolumeSnapshot(r.Context(), r.PathValue("id")))
}
