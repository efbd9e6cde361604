package spec

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
)

// Provisioner is the program in a guest that its user data is written for.
type Provisioner string

// The provisioners that need a particular config drive. The zero value stands for all others, such as cloud-init.
const (
	ForIgnition Provisioner = "Ignition"
	ForTalos    Provisioner = "Talos"
)

// These match the top-level keys of Talos's documents, with or without the quotes that yamlencode writes.
var (
	talosVersion = lazy.Regexp(`(?m)^["']?(version|apiVersion)["']?: *["']?v1alpha1\b`)
	talosBody    = lazy.Regexp(`(?m)^["']?(machine|cluster|kind)["']?:`)
)

// ProvisionerOf returns the program that user data is written for.
func ProvisionerOf(userData string) Provisioner {
	var doc struct {
		Ignition, Machine map[string]any
		Version           any
	}
	isJSON := json.Unmarshal([]byte(userData), &doc) == nil
	switch {
	case isJSON && doc.Ignition != nil:
		return ForIgnition
	case isJSON && doc.Version == "v1alpha1" && doc.Machine != nil:
		return ForTalos
	case !strings.HasPrefix(userData, "#!") &&
		talosVersion().MatchString(userData) && talosBody().MatchString(userData):
		return ForTalos
	}
	return ""
}

// ImagePlatform is the platform that an image was built for. CoreOS, Flatcar and Talos publish an image for each, which
// looks for its configuration in only that platform's place.
type ImagePlatform string

// The platforms that novaplan can serve. The zero value means that it isn't known.
const (
	PlatformQEMU      ImagePlatform = "qemu"
	PlatformOpenStack ImagePlatform = "openstack"
)

// Platform returns the platform that the image's file name mentions, or else its name. i may be nil.
func (i *Image) Platform() ImagePlatform {
	if i == nil {
		return ""
	}
	source, _, _ := strings.Cut(i.Location, "?")
	for _, name := range []string{path.Base(strings.ReplaceAll(source, `\`, "/")), i.Name} {
		words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
		switch qemu, openStack := slices.Contains(words, "qemu"), slices.Contains(words, "openstack"); {
		case qemu && !openStack:
			return PlatformQEMU
		case openStack && !qemu:
			return PlatformOpenStack
		}
	}
	return ""
}

// GuestSystem is what is known about the system that will read a config drive.
type GuestSystem struct {
	Windows     bool
	Provisioner Provisioner
	Platform    ImagePlatform
}

// For returns the drive of a new guest: d, with the settings that it leaves out chosen so that the system can read it.
// What needs no choice stays unset.
func (d ConfigDrive) For(s GuestSystem) ConfigDrive {
	switch {
	case d.Type == NoConfigDrive:
		return d
	case d.Type != "":
	case s.Provisioner == ForIgnition && s.Platform != PlatformOpenStack && d.Format == "":
		d.Type = Ignition
	case s.Windows, s.Provisioner == ForIgnition, s.Provisioner == ForTalos && s.Platform == PlatformOpenStack:
		d.Type = ConfigDrive2
	}
	// Windows has no driver for a virtio disk, and CoreOS's Afterburn mounts nothing but ISO 9660.
	if d.Format == "" && (s.Windows && d.Type != Ignition || s.Provisioner == ForIgnition && d.Type == ConfigDrive2) {
		d.Format = ISO9660
	}
	return d
}
