package image

import (
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func show(r *rest.Request) error {
	image, err := r.View.Image(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(describe(r, image))
}

// describe returns an image's JSON. Its properties stand beside the fields, which take precedence.
func describe(r *rest.Request, i *cloud.Image) rest.Object {
	self := "/v2/images/" + i.ID
	o := rest.Object{
		"id": i.ID, "name": rest.OrNull(i.Name), "status": string(i.Status), "visibility": i.Visibility,
		"owner": r.View.ProjectID(i.Address.Tenant()), "protected": i.Protected, "os_hidden": i.Hidden,
		"disk_format": rest.OrNull(i.DiskFormat), "container_format": rest.OrNull(i.ContainerFormat),
		"min_disk": i.MinDiskGiB(), "min_ram": int64(i.MinRAM), "tags": append([]string{}, i.Tags...),
		"size": knownSize(i.Size), "virtual_size": knownSize(i.VirtualSize), "checksum": rest.OrNull(i.MD5),
		"created_at": rest.Time(i.Created), "updated_at": rest.Time(i.Updated),
		"self": self, "file": self + "/file", "schema": "/v2/schemas/image",
	}
	algorithm, sum := strongHash(i)
	o["os_hash_algo"], o["os_hash_value"] = rest.OrNull(algorithm), rest.OrNull(sum)
	if i.Fault != "" {
		o["message"] = i.Fault
	}
	for name, value := range i.Properties {
		if _, taken := o[name]; !taken {
			o[name] = value
		}
	}
	return o
}

// strongHash returns the SHA-512 of an upload, as Glance does, or else whichever checksum the record has. Clients
// verify their downloads by it, which they can't with a sparse digest.
func strongHash(i *cloud.Image) (algorithm, sum string) {
	switch {
	case i.SHA512 != "":
		return "sha512", i.SHA512
	case i.Block == nil:
		return "", ""
	case strings.HasPrefix(i.Block.Checksum, "sha512:"):
		algorithm, sum, _ = strings.Cut(i.Block.Checksum, ":")
	case !spec.IsSparseDigest(i.Block.Content()):
		algorithm, sum, _ = strings.Cut(i.Block.Content(), ":")
	}
	return algorithm, sum
}

func knownSize(bytes int64) any {
	if bytes == 0 {
		return nil
	}
	return bytes
}
