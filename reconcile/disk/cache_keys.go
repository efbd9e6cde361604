package disk

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A pool knows an image by its key; see spec.CacheKey.

// ShortKey returns the key under which earlier versions cached an image for all stacks: 12 digits of its digest. Other
// content can be made to have them, so it only serves to find a file that is known to be right.
func ShortKey(digest string) string { return digest[:min(len(digest), len("sha256:")+12)] }

var cachedName = lazy.Regexp(`^np-image-([0-9a-fA-F]+)(_[0-9a-f]+)?(?:-\d+)?\.(?:qcow2|raw|ok)$`)

// KeyOf returns the two parts of the key in the name of a cached image or its marker. owner is "" for the host stack,
// and both are for any other name.
func KeyOf(volume string) (digest, owner string) {
	if match := cachedName().FindStringSubmatch(volume); match != nil {
		return "sha256:" + match[1], match[2]
	}
	return "", ""
}

// OwnerOf returns the part of a key that stands for the stack of a block.
func OwnerOf(block spec.Address) string { return spec.CacheKey(block, "") }

// IsCopyOf reports whether a volume is the raw file of a cached image with the given digest.
func IsCopyOf(volume, digest string) bool {
	has, _ := KeyOf(volume)
	return has != "" && (has == digest || has == ShortKey(digest)) && strings.HasSuffix(volume, ".raw")
}

// findVerified looks for a copy of an image that an earlier version has cached under a shortened key. It downloads the
// copy, and returns it only if its SHA-256 equals the image's full digest. It ignores the images of tenants.
func (c *Cache) findVerified(
	ctx context.Context, host Host, pool hypervisor.Pool, image spec.Image,
) (Image, bool) {
	if image.Address.Tenant() != "" {
		return Image{}, false
	}
	got, err := c.Lookup(ctx, host, pool, ShortKey(image.Content()), poolFormat(image))
	sum := sha256.New()
	if err != nil || host.DownloadVolume(ctx, pool, path.Base(got.Path), sum, nil) != nil {
		return Image{}, false
	}
	got.Digest = fmt.Sprintf("sha256:%x", sum.Sum(nil))
	return got, got.Digest == image.Content()
}

// maxTenantFiles bounds a tenant's images and markers in a pool. Markers stay, and libvirt lists 16,384 files at most.
const maxTenantFiles = 1000

// checkShare fails if a file would bring its tenant's copies in a pool over their limits.
func checkShare(ctx context.Context, host hypervisor.Storage, pool hypervisor.Pool, file File) error {
	if file.poolQuota == nil {
		return nil
	}
	volumes, err := host.SelectVolumes(ctx, pool, cachedName().MatchString)
	files, used, own := 0, int64(0), OwnerOf(file.Of)
	isRaw := !TraitsOf(pool).Files // An image is unpacked there, and counts with its virtual size.
	if isRaw {
		file.Size = file.VirtualSize
	}
	for _, v := range volumes {
		if isRaw {
			v.Allocated = v.Bytes
		}
		if _, owner := KeyOf(v.Name); owner == own {
			if files++; path.Ext(v.Name) != ".ok" {
				used += v.Allocated
			}
		}
	}
	switch {
	case used+file.Size > *file.poolQuota:
		return tooLarge("the images of stack %s in pool %s would exceed its disk quota of %d MiB; "+
			"remove the blocks of unused ones, whose copies then go within minutes",
			file.Of.Tenant(), pool.Path, *file.poolQuota/mib)
	case files >= maxTenantFiles:
		return tooLarge("stack %s has %d image files in pool %s; an admin can delete its old markers of 1024 bytes, "+
			"np-image-*%s*.ok", file.Of.Tenant(), files, pool.Path, own)
	}
	return err
}
