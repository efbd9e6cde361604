package domainxml

import (
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
)

// firmwareFeaturesSince is the first version of libvirt that selects a firmware by features. Older ones ignore them.
const firmwareFeaturesSince = 7_002_000

// selectUEFI selects among the host's UEFI firmwares by the property os_secure_boot. By default libvirt would pick one
// that boots only software signed by Microsoft.
func (b *osBoot) selectUEFI(secureBoot string, host capsxml.Platform) {
	b.Firmware = "efi"
	old, plain := host.IsLibvirtBefore(firmwareFeaturesSince), slices.IndexFunc(host.Loaders, isPlainLoader)
	switch {
	case secureBoot == "optional": // whatever the host has
	case secureBoot == "required" && old && isX86(b.Type.Arch):
		b.Loader = &loader{Secure: "yes"}
	case secureBoot == "required":
		b.Features = &firmwareFeatures{[]firmwareFeature{{"yes", "secure-boot"}, {"yes", "enrolled-keys"}}}
	case old && plain >= 0 && strings.Contains(host.Loaders[plain], "_CODE"):
		code := host.Loaders[plain]
		b.Firmware, b.Loader = "", &loader{ReadOnly: "yes", Type: "pflash", Path: code}
		b.NVRAM = &nvram{Template: strings.Replace(code, "_CODE", "_VARS", 1)}
	case plain < 0 && len(host.Loaders) > 0: // Without keys, a firmware with Secure Boot starts anything too.
		b.Features = &firmwareFeatures{[]firmwareFeature{{"no", "enrolled-keys"}}}
	default:
		b.Features = &firmwareFeatures{[]firmwareFeature{{"no", "secure-boot"}}}
	}
}

// isPlainLoader reports whether a firmware is built neither for Secure Boot nor for confidential guests. libvirt
// reveals only its path, so this goes by the names that distributions use.
func isPlainLoader(file string) bool {
	return !slices.ContainsFunc([]string{".secboot.", ".ms.", ".snakeoil.", ".amdsev.", ".inteltdx."},
		func(mark string) bool { return strings.Contains(path.Base(file), mark) })
}
