package volume

import (
	"cmp"
	"encoding/json"
	"maps"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// attrMetadata is the attribute of an object that has its metadata, as JSON.
const attrMetadata = "metadata"

func metadataOf(o *state.Object) map[string]string {
	all := map[string]string{}
	if o != nil {
		_ = json.Unmarshal([]byte(o.Attributes[attrMetadata]), &all) // It is absent if there is none.
	}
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

func (k resource[T]) addMetadataRoutes(s *rest.Service, path string) {
	s.Handle("GET"+path, k.replyWithMetadata)
	s.Handle("GET"+path+"/{key}", k.replyWithMetadata)
	s.Handle("POST"+path, k.writeMetadata)
	s.Handle("PUT"+path, k.writeMetadata)
	s.Handle("PUT"+path+"/{key}", k.writeMetadata)
	s.Handle("DELETE"+path+"/{key}", func(r *rest.Request) error {
		key := r.PathValue("key")
		if err := k.update(r.View, r.Context(), r.PathValue("id"), func(one T, p *state.Put) error {
			all := metadataOf(k.object(one))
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
func (k resource[T]) replyWithMetadata(r *rest.Request) error {
	one, err := k.find(r.View, r.PathValue("id"))
	if err != nil {
		return err
	}
	all, key := metadataOf(k.object(one)), r.PathValue("key")
	if key == "" {
		return r.OK(rest.Object{"metadata": all})
	} else if _, ok := all[key]; !ok {
		return cloud.Missing("Metadata item", key)
	}
	return r.OK(rest.Object{"meta": rest.Object{key: all[key]}})
}

// writeMetadata merges items into the metadata. A PUT of all of it replaces them.
func (k resource[T]) writeMetadata(r *rest.Request) error {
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
	if err := k.update(r.View, r.Context(), r.PathValue("id"), func(one T, p *state.Put) error {
		all := metadataOf(k.object(one))
		if r.Method == "PUT" && key == "" {
			clear(all)
		}
		maps.Copy(all, items)
		return setMetadata(p, all)
	}); err != nil {
		return asCinder(err)
	}
	return k.replyWithMetadata(r)
}
