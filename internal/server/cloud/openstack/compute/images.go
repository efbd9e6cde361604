package compute

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// lastImageProxy is the last microversion in which Nova shows Glance's images.
const lastImageProxy = 35

func addImageRoutes(s *rest.Service) {
	for pattern, h := range map[string]rest.Handler{
		"GET /v2.1/images":               func(r *rest.Request) error { return listImages(r, briefImage) },
		"GET /v2.1/images/detail":        func(r *rest.Request) error { return listImages(r, detailedImage) },
		"GET /v2.1/images/{id}":          showImage,
		"GET /v2.1/images/{id}/metadata": showImageMetadata,
	} {
		s.Handle(pattern, between(minVersion, lastImageProxy, h))
	}
}

func listImages(r *rest.Request, show func(*rest.Request, *cloud.Image) rest.Object) error {
	query := r.URL.Query()
	server := query.Get("server")
	server = server[strings.LastIndexByte(server, '/')+1:] // It may be a URL.
	differs := func(wanted, value string) bool { return wanted != "" && wanted != value }
	all := slices.DeleteFunc(r.View.Images(), func(i *cloud.Image) bool {
		return i.Hidden || differs(query.Get("name"), i.Name) ||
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

func showImageMetadata(r *rest.Request) error {
	image, err := r.View.Image(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"metadata": image.Properties})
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
