package image

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// draft is an image that a request edits.
type draft struct {
	name  *string
	owner string // the id of its project
	*cloud.ImageSettings
}

// reserved are the names that Glance keeps for itself, beside the read-only fields.
var reserved = []string{"locations", "direct_url", "stores", "deleted", "deleted_at"}

// set gives a field or a property a value.
func (d draft) set(key string, value json.RawMessage) error {
	var number int32
	var owner string
	target, known := map[string]any{
		"name": d.name, "visibility": &d.Visibility, "protected": &d.Protected, "os_hidden": &d.Hidden, "tags": &d.Tags,
		"disk_format": &d.DiskFormat, "container_format": &d.ContainerFormat, "min_disk": &number, "min_ram": &number,
		"owner": &owner,
	}[key]
	_, isField := fields[key]
	if !known && isField || slices.Contains(reserved, key) || strings.HasPrefix(key, "os_glance") {
		return cloud.Errorf(cloud.Forbidden, "Attribute '%.60s' is read-only.", key)
	}
	if !known {
		target = new(string)
	}
	if string(value) == "null" && (!known || fields[key].nullable) {
		value = []byte(`""`)
	}
	if string(value) == "null" || json.Unmarshal(value, target) != nil {
		return cloud.Errorf(cloud.Invalid, "Invalid value for '%.60s': %.60s.", key, value)
	}
	switch {
	case !known:
		d.Properties[key] = *target.(*string)
	case key == "min_disk":
		d.MinDisk = spec.MiB(number) * 1024
	case key == "min_ram":
		d.MinRAM = spec.MiB(number)
	case key == "owner" && owner != d.owner:
		return cloud.Errorf(cloud.Forbidden, "An image stays with the project in which it is made.")
	}
	return nil
}

func create(r *rest.Request) error {
	var body map[string]json.RawMessage
	if err := r.Decode(&body); err != nil {
		return err
	}
	if body["id"] != nil {
		return cloud.Errorf(cloud.Invalid, "The id of an image can't be chosen.")
	}
	d := draft{new(string), r.View.ProjectID(r.View.Tenant), &cloud.ImageSettings{
		Visibility: cloud.VisibilityShared, Properties: map[string]string{},
	}}
	for _, key := range slices.Sorted(maps.Keys(body)) {
		if err := d.set(key, body[key]); err != nil {
			return err
		}
	}
	image, err := r.View.CreateImage(r.Context(), *d.name, *d.ImageSettings)
	if err != nil {
		return err
	}
	r.W.Header().Set("Location", r.Link("/v2/images/"+image.ID))
	r.W.Header().Set("OpenStack-image-import-methods", importMethod)
	return r.Reply(http.StatusCreated, describe(r, image))
}

// change is one step of a JSON patch.
type change struct {
	Op    string          `json:"op"`
	Path  string          `json:"path"`
	Value json.RawMessage `json:"value"`
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// apply makes a change. As in Glance, its path names a whole field or property.
func (d draft) apply(c change) error {
	key, rooted := strings.CutPrefix(c.Path, "/")
	if !rooted || key == "" || strings.Contains(key, "/") {
		return cloud.Errorf(cloud.Invalid, "The path %.60q must be a slash and the name of a property.", c.Path)
	}
	key = pointerEscapes.Replace(key)
	_, isField := fields[key]
	_, isProperty := d.Properties[key]
	switch {
	case c.Op != "add" && c.Op != "replace" && c.Op != "remove":
		return cloud.Errorf(cloud.Invalid, "Invalid operation %.20q: it must be add, replace or remove.", c.Op)
	case c.Op != "add" && !isField && !isProperty:
		return cloud.Errorf(cloud.Conflict, "Property %.60s does not exist.", key)
	case c.Op == "remove" && isField:
		return cloud.Errorf(cloud.Forbidden, "Property %s may not be removed.", key)
	case c.Op == "remove":
		delete(d.Properties, key)
		return nil
	case c.Value == nil:
		return rest.Required("value")
	}
	return d.set(key, c.Value)
}

// update edits the image that the path names.
func update(r *rest.Request, edit func(draft) error) error {
	image, err := r.View.Image(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.View.UpdateImage(r.Context(), image.ID, func(name *string, s *cloud.ImageSettings) error {
		return edit(draft{name, r.View.ProjectID(image.Address.Tenant()), s})
	})
}

// decodePatch reads a JSON patch, also in the older form in which an operation is the key of its path.
func decodePatch(r *rest.Request) (changes []change, err error) {
	if requireContentType(r, "application/openstack-images-v2.0-json-patch") != nil {
		err = cmp.Or(requireContentType(r, "application/openstack-images-v2.1-json-patch"), r.Decode(&changes))
		return changes, err
	}
	var steps []map[string]json.RawMessage
	err = r.Decode(&steps)
	for _, step := range steps {
		c := change{Value: step["value"]}
		if delete(step, "value"); len(step) != 1 {
			return nil, cloud.Errorf(cloud.Invalid, "Each change has one of add, replace and remove.")
		}
		for op, path := range step {
			c.Op, err = op, cmp.Or(err, rest.Unmarshal(path, &c.Path))
		}
		changes = append(changes, c)
	}
	return changes, err
}

func patch(r *rest.Request) error {
	changes, err := decodePatch(r)
	if err != nil {
		return err
	}
	if err := update(r, func(d draft) error {
		for _, c := range changes {
			if err := d.apply(c); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		return err
	}
	return show(r)
}

func addTag(r *rest.Request) error {
	return noContent(r, update(r, func(d draft) error {
		if tag := r.PathValue("tag"); !slices.Contains(d.Tags, tag) {
			d.Tags = append(d.Tags, tag)
		}
		return nil
	}))
}

func removeTag(r *rest.Request) error {
	return noContent(r, update(r, func(d draft) error {
		at := slices.Index(d.Tags, r.PathValue("tag"))
		if at < 0 {
			return cloud.Missing("Tag", r.PathValue("tag"))
		}
		d.Tags = slices.Delete(d.Tags, at, at+1)
		return nil
	}))
}

func remove(r *rest.Request) error {
	return noContent(r, r.View.DeleteImage(r.Context(), r.PathValue("id")))
}

func setActive(active bool) rest.Handler {
	return func(r *rest.Request) error {
		return noContent(r, r.View.SetImageActive(r.Context(), r.PathValue("id"), active))
	}
}

// noContent answers 204 unless there is an error.
func noContent(r *rest.Request, err error) error {
	if err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}
