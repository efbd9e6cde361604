package compute

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// The last microversions in which Nova shows Glance's images, and their properties.
const (
	lastImageProxy         = 35
	lastImageMetadataProxy = 38
)

func addImageRoutes(s *rest.Service) {
	for pattern, h := range map[string]rest.Handler{
		"GET /v2.1/images":         func(r *rest.Request) error { return listImages(r, briefImage) },
		"GET /v2.1/images/detail":  func(r *rest.Request) error { return listImages(r, detailedImage) },
		"GET /v2.1/images/{id}":    showImage,
		"DELETE /v2.1/images/{id}": deleteImage,
	} {
		s.Handle(pattern, between(minVersion, lastImageProxy, h))
	}
	const all, one = " /v2.1/images/{id}/metadata", " /v2.1/images/{id}/metadata/{key}"
	for pattern, h := range map[string]rest.Handler{
		"GET" + all: showImageMetadata, "PUT" + all: writeImageMetadata, "POST" + all: writeImageMetadata,
		"GET" + one: showImageMetadata, "PUT" + one: writeImageMetadata, "DELETE" + one: deleteImageMetadata,
	} {
		s.Handle(pattern, between(minVersion, lastImageMetadataProxy, h))
	}
}

func listImages(r *rest.Request, show func(*rest.Request, *cloud.Image) rest.Object) error {
	query := r.URL.Query()
	server := query.Get("server")
	server = server[strings.LastIndexByte(server, '/')+1:] // It may be a URL.
	since, err := rest.ParseTime("changes-since", cmp.Or(query.Get("changes-since"), "0001-01-01"))
	if err != nil {
		return err
	}
	differs := func(wanted, value string) bool { return wanted != "" && wanted != value }
	all := slices.DeleteFunc(r.View.Images(), func(i *cloud.Image) bool {
		return i.Hidden || differs(query.Get("name"), i.Name) ||
			i.Updated.Before(since) || differs(query.Get("minRam"), strconv.Itoa(int(i.MinRAM))) ||
			differs(query.Get("minDisk"), strconv.FormatInt(i.MinDiskGiB(), 10)) ||
			differs(server, i.Properties[cloud.PropertyInstance]) ||
			differs(strings.ToUpper(query.Get("status")), imageStatuses[i.Status].name) ||
			differs(query.Get("type"), i.Properties[cloud.PropertyImageType])
	})
	return rest.List(r, "images", all, func(i *cloud.Image) string { return i.ID },
		func(i *cloud.Image) rest.Object { return show(r, i) })
}

func showImage(r *rest.Request) error {
	image, err := r.View.Image(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"image": detailedImage(r, image)})
}

func deleteImage(r *rest.Request) error {
	if err := r.View.DeleteImage(r.Context(), r.PathValue("id")); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}

// showImageMetadata answers with the property that the path names, or else with all.
func showImageMetadata(r *rest.Request) error {
	image, err := r.View.Image(r.PathValue("id"))
	if err != nil {
		return err
	}
	key := r.PathValue("key")
	if key == "" {
		return r.OK(rest.Object{"metadata": image.Properties})
	} else if _, ok := image.Properties[key]; !ok {
		return errNoMetadataItem
	}
	return r.OK(rest.Object{"meta": rest.Object{key: image.Properties[key]}})
}

// writeImageMetadata merges items into the properties. A PUT of all of them replaces them.
func writeImageMetadata(r *rest.Request) error {
	var body map[string]map[string]string
	key, field := r.PathValue("key"), "meta"
	if key == "" {
		field = "metadata"
	}
	if err := r.Decode(&body); err != nil || body[field] == nil || len(body) > 1 {
		return cmp.Or(err, rest.Required(field))
	}
	if _, named := body[field][key]; key != "" && (!named || len(body[field]) > 1) {
		return cloud.Errorf(cloud.Invalid, "Request body and URI mismatch")
	}
	if err := r.View.UpdateImage(r.Context(), r.PathValue("id"), func(_ *string, s *cloud.ImageSettings) error {
		if r.Method == http.MethodPut && key == "" {
			clear(s.Properties)
		}
		maps.Copy(s.Properties, body[field])
		return cloud.CheckMetadata(body[field])
	}); err != nil {
		return err
	}
	return showImageMetadata(r)
}

func deleteImageMetadata(r *rest.Request) error {
	if err := r.View.UpdateImage(r.Context(), r.PathValue("id"), func(_ *string, s *cloud.ImageSettings) error {
		if _, ok := s.Properties[r.PathValue("key")]; !ok {
			return errNoMetadataItem
		}
		delete(s.Properties, r.PathValue("key"))
		return nil
	}); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}

// imageStatuses has Nova's status and progress for each of Glance's statuses.
var imageStatuses = map[cloud.ImageStatus]struct {
	name     string
	progress int
}{
	cloud.ImageQueued: {"SAVING", 25}, cloud.ImageSaving: {"SAVING", 50}, cloud.ImageActive: {"ACTIVE", 100},
	cloud.ImageKilled: {"ERROR", 0}, cloud.ImageDeactivated: {"UNKNOWN", 0},
}

func briefImage(r *rest.Request, i *cloud.Image) rest.Object {
	return rest.Object{"id": i.ID, "name": i.Name, "links": links(r, "images", i.ID)}
}

func detailedImage(r *rest.Request, i *cloud.Image) rest.Object {
	o, status := briefImage(r, i), imageStatuses[i.Status]
	o["status"], o["progress"], o["metadata"] = status.name, status.progress, i.Properties
	o["minDisk"], o["minRam"], o["OS-EXT-IMG-SIZE:size"] = i.MinDiskGiB(), int64(i.MinRAM), i.Size
	o["created"], o["updated"] = rest.Time(i.Created), rest.Time(i.Updated)
	if id := i.Properties[cloud.PropertyInstance]; id != "" {
		o["server"] = rest.Object{"id": id, "links": links(r, "servers", id)}
	}
	return o
}
