package volume

import (
	"cmp"
	"encoding/json"
	"maps"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// attrMetadata is the attribute of a volume's object that has its metadata, as JSON.
const attrMetadata = "metadata"

func metadataOf(vol *cloud.Volume) map[string]string {
	all := map[string]string{}
	_ = json.Unmarshal([]byte(vol.Attribute(attrMetadata)), &all) // It is absent if there is none.
	return all
}

func setMetadata(p *state.Put, all map[string]string) error {
	var text []byte
	if len(all) > 0 {
		text, _ = json.Marshal(all) // strings always encode
	}
	cloud.SetAttribute(p, attrMetadata, string(text))
	return cloud.CheckMetadata(all)
}

func addMetadataRoutes(s *rest.Service) {
	const path = " /v3/volumes/{id}/metadata"
	s.Handle("GET"+path, replyWithMetadata)
	s.Handle("GET"+path+"/{key}", replyWithMetadata)
	s.Handle("POST"+path, writeMetadata)
	s.Handle("PUT"+path, writeMetadata)
	s.Handle("PUT"+path+"/{key}", writeMetadata)
	s.Handle("DELETE"+path+"/{key}", func(r *rest.Request) error {
		key := r.PathValue("key")
		if err := r.View.UpdateVolume(r.Context(), r.PathValue("id"), func(vol *cloud.Volume, p *state.Put) error {
			all := metadataOf(vol)
			if _, ok := all[key]; !ok {
				return cloud.Missing("Metadata item", key)
			}
			delete(all, key)
			return setMetadata(p, all)
		}); err != nil {
			return err
		}
		return r.OK(nil)
	})
}

// replyWithMetadata answers with the item that the path names, or else with all.
func replyWithMetadata(r *rest.Request) error {
	vol, err := r.View.Volume(r.PathValue("id"))
	if err != nil {
		return err
	}
	all, key := metadataOf(vol), r.PathValue("key")
	if key == "" {
		return r.OK(rest.Object{"metadata": all})
	} else if _, ok := all[key]; !ok {
		return cloud.Missing("Metadata item", key)
	}
	return r.OK(rest.Object{"meta": rest.Object{key: all[key]}})
}

// writeMetadata merges items into the metadata. A PUT of all of it replaces them.
func writeMetadata(r *rest.Request) error {
	var body struct {
		All map[string]string `json:"metadata"`
		One map[string]string `json:"meta"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	key, items := r.PathValue("key"), body.All
	if key != "" {
		items = body.One
	}
	if _, named := items[key]; items == nil || key != "" && (!named || len(items) != 1) {
		return rest.Required(cmp.Or(key, "metadata"))
	}
	if err := r.View.UpdateVolume(r.Context(), r.PathValue("id"), func(vol *cloud.Volume, p *state.Put) error {
		all := metadataOf(vol)
		if r.Method == "PUT" && key == "" {
			clear(all)
		}
		maps.Copy(all, items)
		return setMetadata(p, all)
	}); err != nil {
		return asCinder(err)
	}
	return replyWithMetadata(r)
}
