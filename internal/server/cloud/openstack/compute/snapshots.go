package compute

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// snapshotBody holds the arguments shared by createImage and createBackup.
type snapshotBody struct {
	Name     string            `json:"name"`
	Metadata map[string]string `json:"metadata"`
}

func createImage(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body snapshotBody
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	return snapshot(r, s, cloud.NewSnapshot{Name: body.Name, Properties: body.Metadata})
}

func createBackup(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		snapshotBody
		Type     *string   `json:"backup_type"`
		Rotation *rest.Int `json:"rotation"`
	}
	switch err := rest.Unmarshal(argument, &body); {
	case err != nil:
		return err
	case body.Type == nil:
		return rest.Required("backup_type")
	case body.Rotation == nil:
		return rest.Required("rotation")
	}
	return snapshot(r, s, cloud.NewSnapshot{
		Name: body.Name, Properties: body.Metadata,
		Backup: &cloud.Backup{Type: *body.Type, Rotation: int(*body.Rotation)},
	})
}

// snapshot answers with the image's id: in the body from 2.45 on, and before that at the end of Location.
func snapshot(r *rest.Request, s *cloud.Server, n cloud.NewSnapshot) error {
	if strings.TrimSpace(n.Name) != n.Name {
		return cloud.Errorf(cloud.Invalid, "The name of an image can't begin or end with white space.")
	}
	if err := cloud.CheckMetadata(n.Properties); err != nil {
		return err
	}
	id, err := r.View.Snapshot(r.Context(), s.ID, n)
	if err != nil {
		return err
	}
	if r.Version >= 45 {
		return r.Reply(http.StatusAccepted, rest.Object{"image_id": id})
	}
	r.W.Header().Set("Location", r.Exchange.BaseURL()+"/image/v2/images/"+id)
	return r.Reply(http.StatusAccepted, nil)
}
