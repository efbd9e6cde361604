package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// olderProperties are the names that Nova had before for properties that choose hosts. They count, too.
var olderProperties = []string{"architecture", "hypervisor_type", "vm_mode", "hypervisor_version_requires"}

// toldProperties say something of an image to people and their tools, and nothing to Nova.
var toldProperties = []string{
	"os_distro", "os_version", "os_admin_user", "os_release_date", "os_hash_algo", "os_hash_value", "os_hidden",
	"description", "stores", "direct_url", "image_type", "base_image_ref", "build_date", "version",
}

// checkOtherProperties says which properties of an image have no effect. Images of other clouds come with many, so they
// are kept; but who asks for encryption or for a kind of host must not get a guest without.
func (a *arg) checkOtherProperties(i *spec.Image) {
	var wrong, idle []string
	for _, name := range sortedKeys(i.Properties) {
		value := i.Properties[name]
		_, counts := imageProperties[name]
		switch {
		case counts || holds(name, value) || slices.Contains(toldProperties, name) ||
			slices.Contains(olderProperties, name) || strings.HasPrefix(name, "owner_specified."):
		case strings.HasPrefix(name, "trait"), strings.HasSuffix(name, "_encryption"):
			wrong = append(wrong,
				fmt.Sprintf("%s = %q isn't supported: guests would run anywhere and without it. "+
					"Remove it if that will do.", name, value))
		default:
			idle = append(idle, name+propertyHint(name))
		}
	}
	if len(wrong) > 0 {
		a.invalid("%s", strings.Join(wrong, "\n"))
		return
	}
	if len(idle) > 0 {
		a.warn("Image properties without an effect",
			"Nothing here reads %s. The properties that count are in docs/language.md.", allOf(idle))
	}
}

// propertyHint names the property that was probably meant.
func propertyHint(name string) string {
	known := sortedKeys(imageProperties)
	for _, prefix := range []string{"", "hw_", "os_", "img_"} {
		if prefix != "" && slices.Contains(known, prefix+name) {
			return fmt.Sprintf(" (did you mean %s%s?)", prefix, name)
		}
	}
	if hint := didYouMean(name, known); hint != "" {
		return " (" + strings.Replace(strings.TrimSpace(hint), "Did", "did", 1) + ")"
	}
	return ""
}
