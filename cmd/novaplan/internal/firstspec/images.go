package firstspec

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

var (
	cloudImage  = lazy.Regexp(`(?i)(cloudimg|genericcloud|cloud-base|-generic-|cloudinit).*\.(qcow2|img|raw)$`)
	debianImage = lazy.Regexp(`^debian-(\d+)-generic(cloud)?-(amd64|arm64)\.(qcow2|raw)$`)
	ubuntuImage = lazy.Regexp(`^([a-z]+)-server-cloudimg-(amd64|arm64)\.img$`)

	debianReleases = map[string]string{"11": "bullseye", "12": "bookworm", "13": "trixie"}
)

// IsCloudImage reports whether a file is named as distributions name their cloud images.
func IsCloudImage(name string) bool { return cloudImage().MatchString(name) }

// publisher returns the URLs of a cloud image and of its checksums, or "" if the file's name doesn't tell them.
func publisher(name string) (source, checksums string) {
	if m := debianImage().FindStringSubmatch(name); m != nil && debianReleases[m[1]] != "" {
		dir := "https://cloud.debian.org/images/cloud/" + debianReleases[m[1]] + "/latest/"
		return dir + name, dir + "SHA512SUMS"
	}
	if m := ubuntuImage().FindStringSubmatch(name); m != nil {
		dir := "https://cloud-images.ubuntu.com/" + m[1] + "/current/"
		return dir + name, dir + "SHA256SUMS"
	}
	return "", ""
}

// image is an image block to write.
type image struct {
	name, source, checksums, format string
	origin                          string // a sentence
	usable                          bool   // source can be read from here
	isSmall                         bool   // it is known to need a disk of a few GiB at most
}

// debian returns the image of a first instance for which there is no other.
func debian(arch string) image {
	name := "debian-13-genericcloud-amd64.qcow2"
	if arch == "aarch64" {
		name = "debian-13-genericcloud-arm64.qcow2"
	}
	source, checksums := publisher(name)
	return image{
		name: name, source: source, checksums: checksums, usable: true, isSmall: true,
		origin: "Debian's cloud image, which is downloaded once. Its user is debian.",
	}
}

// findImages returns the cloud images on the hosts that no guest writes to, each name once.
func (w *writer) findImages(choices Choices) (images []image) {
	for _, f := range w.fleet.Folders {
		for _, v := range f.Views {
			for _, file := range v.Files {
				inUse := slices.ContainsFunc(f.Guests, func(g *discover.Guest) bool {
					return slices.Contains(g.Domain.Disks, file.Path)
				})
				known := slices.ContainsFunc(images, func(im image) bool { return im.name == file.Name })
				if IsCloudImage(file.Name) && file.BackingPath == "" && !inUse && !known {
					images = append(images, w.describeImage(file, v.Host, choices))
				}
			}
		}
	}
	return images
}

func (w *writer) describeImage(file hypervisor.FoundFile, h *discover.Host, choices Choices) image {
	im := image{name: file.Name, format: file.Format, origin: w.hostOf(h).Name + " has " + file.Path + "."}
	switch source, checksums := publisher(file.Name); {
	case choices.CanRead != nil && choices.CanRead(h, file.Path):
		im.source, im.usable = file.Path, true
	case source != "":
		im.source, im.checksums, im.usable = source, checksums, true
		im.origin += " This is its publisher's current one, which is downloaded on first use."
	default:
		im.source = file.Name
		im.origin += " Copy it into this folder to use it."
	}
	return im
}

// writeImage writes an image, and returns its address unless it is only a comment. Plans read a list of checksums
// even for an unused image, so that has none: the first plan must not need the internet.
func (w *writer) writeImage(t *text, im image, used bool) spec.Address {
	name, _, _ := strings.Cut(strings.TrimSuffix(im.name, path.Ext(im.name)), "-server-")
	name, _, _ = strings.Cut(strings.ToLower(name), "-generic")
	address := w.labels.take("image", name)
	block := fmt.Sprintf("%s\nsource = %s\n", header(address), quote(im.source))
	if cmp.Or(im.format, strings.TrimPrefix(path.Ext(im.name), ".")) == "raw" {
		block += "format = \"raw\"\n"
	}
	if im.checksums != "" && used {
		block += "checksum = " + quote(im.checksums) + "\n"
	} else if im.checksums != "" {
		block += "# checksum = " + quote(im.checksums) + "\n"
	}
	t.comment(im.origin)
	if !im.usable {
		t.disabled(block + "}\n")
		t.linef("")
		return ""
	}
	t.linef("%s}\n", block)
	return address
}
