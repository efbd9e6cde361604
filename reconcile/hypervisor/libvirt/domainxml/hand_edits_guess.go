package domainxml

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// foreignParts lists what neither libvirt nor any version of novaplan has put into a definition unasked. The values
// are the words in a stamp's record that show that it may have been asked for.
var foreignParts = map[string][]string{
	"title": nil, "description": nil, "memtune": nil, "blkiotune": nil, "perf": nil, "pm": nil, "qemu:commandline": nil,
	"iothreads": {"iothread"}, "iothreadids": {"iothread"},
	"cputune": {"tuning", "assignment"}, "numatune": {"assignment"}, "memoryBacking": {"assignment"},
	"devices/hostdev": {"assignment"}, "devices/sound": nil, "devices/filesystem": nil, "devices/redirdev": nil,
	"devices/smartcard": nil, "devices/shmem": nil, "devices/vsock": nil, "devices/watchdog": nil,
	"devices/disk/driver/@cache": nil, "devices/disk/driver/@io": nil, "devices/disk/iotune": {`"io":`},
	"devices/interface/link": nil, "devices/interface/bandwidth": {"tuning"},
}

// fixedFacts are the same in the definitions of every version.
var fixedFacts = facts{
	"/domain/on_poweroff": "=destroy", "/domain/on_reboot": "=restart", "/domain/on_crash": "=destroy",
}

// guessBaseline returns the baseline of a definition from before novaplan kept one: its facts without those that can
// only be somebody's edits. The record of its stamp is searched for names, since whatever an xml_patch, a flavor or a
// host has asked for is named there. A name that is there by chance only hides an edit.
func guessBaseline(o outline, record string) facts {
	has := o.facts
	_, patch, _ := strings.Cut(record, `"patch":`)
	isPatched := func(shape string) bool {
		return strings.Contains(patch, shape[strings.LastIndexAny(shape, "/@:")+1:])
	}
	wanted := has.without(func(at string) bool {
		shape := shapeOf(at)
		words, isForeign := foreignParts[shape]
		isUsual := has[at] == "=none" || shape == "devices/watchdog" && o.mayBeOurWatchdog(at) ||
			shape == "qemu:commandline" && isOurCommandLine(o.nodes[at].Element, record)
		return (isForeign || parentOf(at) == "/domain/metadata") && !isUsual && !isPatched(shape) &&
			!slices.ContainsFunc(words, func(word string) bool { return strings.Contains(record, word) })
	})
	for at, value := range fixedFacts {
		if has[at] != value && !isPatched(shapeOf(at)) {
			wanted = maps.Clone(wanted)
			wanted[at] = value
		}
	}
	return wanted
}

// mayBeOurWatchdog reports whether a watchdog may come from a property of the image, which no stamp has. In a guest
// whose random number generator shows that Place has laid it out, ours has a slot of its own.
func (o outline) mayBeOurWatchdog(at string) bool {
	isIn := func(device *xmlpatch.Element, key string) bool {
		return device.Child("address").Attr("slot") == fmt.Sprintf("0x%02x", onBoard[key])
	}
	isLaidOut := slices.ContainsFunc(o.nodes[devicesPath].All("rng"), func(rng *xmlpatch.Element) bool {
		return isIn(rng, "rng/virtio")
	})
	return o.nodes[at].Attr("model") == "i6300esb" && (!isLaidOut || isIn(o.nodes[at].Element, "watchdog/i6300esb"))
}

var (
	// rewrittenParts matches what versions of libvirt spell differently, or a migration leaves out.
	rewrittenParts = lazy.Regexp(`^(os/(@firmware|firmware|loader)|features/smm|cpu/@(check|migratable)|` +
		`seclabel|resource|devices/(emulator|controller|audio|hub|iommu)$|devices/disk/driver/@type$)`)
	// chosenParts matches what no libvirt is known to add or remove by itself.
	chosenParts = lazy.Regexp(`^([^/]+$|devices/[^/]+$|(metadata|cputune|numatune|memtune|blkiotune|perf|pm|` +
		`iothreadids|memoryBacking|clock)/|vcpu/|features/(acpi|apic|hyperv|kvm|vmport|pmu)$|` +
		`features/(hyperv|kvm)/[^@]|cpu/(topology|model)$|os/(boot|bootmenu|kernel|initrd|cmdline)$|` +
		`devices/[^/]+/(iotune|link|bandwidth|filterref|boot|mtu|vlan|readonly|shareable|stats|alias|@passwd|` +
		`driver/@(cache|io|discard|detect_zeroes|error_policy|queues|iothread))|` +
		`devices/interface/driver$|devices/disk/source$)`)
)

// mayBeLibvirts reports whether a difference may come from another version of libvirt, or from a migration. Those add
// and remove defaults, also in places that can't be known today, but keep the values that are stated.
func mayBeLibvirts(at string, isOtherValue bool) bool {
	shape := shapeOf(at)
	return rewrittenParts().MatchString(shape) || !isOtherValue && !chosenParts().MatchString(shape)
}
