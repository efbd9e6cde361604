package compute

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addMetadataRoutes(s *rest.Service) {
	const path = " /v2.1/servers/{id}/metadata"
	s.Handle("GET"+path, withServer(func(r *rest.Request, s *cloud.Server) error {
		return r.OK(rest.Object{"metadata": metadataOf(s)})
	}))
	s.Handle("POST"+path, withServer(putMetadata))
	s.Handle("PUT"+path, withServer(putMetadata))
	s.Handle("GET"+path+"/{key}", withServer(showMetadataItem))
	s.Handle("PUT"+path+"/{key}", withServer(putMetadataItem))
	s.Handle("DELETE"+path+"/{key}", withServer(deleteMetadataItem))
}

// metadataItems is a server's metadata in a request.
type metadataItems map[string]string

// UnmarshalJSON implements json.Unmarshaler. It refuses null as a value, which would read back as "".
func (m *metadataItems) UnmarshalJSON(data []byte) error {
	var items map[string]*string
	if json.Unmarshal(data, &items) != nil || slices.Contains(slices.Collect(maps.Values(items)), nil) {
		return invalidField("metadata", "it is an object whose values are strings")
	}
	return json.Unmarshal(data, (*map[string]string)(m))
}

// checkKeys applies Nova's rule to the keys that a server doesn't have yet. Those from EC2's tags may break it.
func (m metadataItems) checkKeys(have map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if _, had := have[key]; !had && !cloud.IsMetadataKey(key) {
			return cloud.Errorf(cloud.Invalid,
				`Metadata key %.40q: keys have 1 to 255 letters, digits, spaces and any of "-_:.".`, key)
		}
	}
	return nil
}

var errNoMetadataItem = cloud.Errorf(cloud.NotFound, "Metadata item was not found")

// editMetadata passes a copy of a server's metadata to edit, and commits and returns it.
func editMetadata(r *rest.Request, s *cloud.Server, edit func(map[string]string) error) (map[string]string, error) {
	var metadata map[string]string
	err := r.View.Update(r.Context(), s.ID, "", func(s *cloud.Server, p *state.Put) error {
		metadata = maps.Clone(metadataOf(s))
		p.Block.Instance.Metadata = metadata
		return cmp.Or(edit(metadata), metadataItems(metadata).checkKeys(metadataOf(s)))
	})
	return metadata, err
}

// putMetadata merges items for a POST, and replaces all for a PUT.
func putMetadata(r *rest.Request, s *cloud.Server) error {
	var body struct {
		Metadata metadataItems `json:"metadata"`
	}
	if err := r.Decode(&body); err != nil || body.Metadata == nil {
		return cmp.Or(err, rest.Required("metadata"))
	}
	metadata, err := editMetadata(r, s, func(metadata map[string]string) error {
		if r.Method == http.MethodPut {
			clear(metadata)
		}
		maps.Copy(metadata, body.Metadata)
		return nil
	})
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"metadata": metadata})
}

func showMetadataItem(r *rest.Request, s *cloud.Server) error {
	value, ok := metadataOf(s)[r.PathValue("key")]
	if !ok {
		return errNoMetadataItem
	}
	return r.OK(rest.Object{"meta": rest.Object{r.PathValue("key"): value}})
}

func putMetadataItem(r *rest.Request, s *cloud.Server) error {
	var body struct {
		Meta metadataItems `json:"meta"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	if _, ok := body.Meta[r.PathValue("key")]; !ok || len(body.Meta) != 1 {
		return cloud.Errorf(cloud.Invalid, "Request body and URI mismatch")
	}
	if _, err := editMetadata(r, s, func(metadata map[string]string) error {
		maps.Copy(metadata, body.Meta)
		return nil
	}); err != nil {
		return err
	}
	return r.OK(body)
}

func deleteMetadataItem(r *rest.Request, s *cloud.Server) error {
	if _, err := editMetadata(r, s, func(metadata map[string]string) error {
		if _, ok := metadata[r.PathValue("key")]; !ok {
			return errNoMetadataItem
		}
		delete(metadata, r.PathValue("key"))
		return nil
	}); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}
