package foundxml

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// option is an option in <qemu:commandline>, which libvirt passes to QEMU unread.
type option struct {
	name  string // with one dash
	value string
}

func readOptions(root *xmlpatch.Element) (options []option) {
	for _, arg := range root.Child("*:commandline").All("*:arg") {
		text := arg.Attr("value")
		switch last := len(options) - 1; {
		case strings.HasPrefix(text, "-"):
			options = append(options, option{name: "-" + strings.TrimLeft(text, "-")})
		case last >= 0 && options[last].value == "":
			options[last].value = text
		default: // QEMU takes an argument without an option for the first disk.
			options = append(options, option{name: "-hda", value: text})
		}
	}
	return options
}

// settings returns the option's value as a list of "key=value", whether it is written like that or in JSON.
func (o option) settings() []string {
	var tree any
	if strings.HasPrefix(o.value, "{") && json.Unmarshal([]byte(o.value), &tree) == nil {
		return flatten("", tree)
	}
	const comma = "\x00" // Two commas stand for one.
	list := strings.Split(strings.ReplaceAll(o.value, ",,", comma), ",")
	for i := range list {
		list[i] = strings.ReplaceAll(list[i], comma, ",")
	}
	return list
}

func flatten(key string, value any) (settings []string) {
	switch v := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			settings = append(settings, flatten(key, v[key])...)
		}
	case []any:
		for _, item := range v {
			settings = append(settings, flatten(key, item)...)
		}
	case string:
		return []string{key + "=" + v}
	case bool:
		if v {
			return []string{key + "=on"}
		}
	}
	return settings
}

// paths returns the absolute paths that the option names, also behind a prefix such as "file=" or "fat:rw:".
func (o option) paths() (paths []string) {
	for _, s := range o.settings() {
		at := strings.Index(s, "/")
		isURL := at > 0 && strings.HasPrefix(s[at-1:], "://")
		if at == 0 || at > 0 && !isURL && (s[at-1] == '=' || s[at-1] == ':') && !strings.HasPrefix(s, "string=") {
			paths = append(paths, s[at:])
		}
	}
	return paths
}

var (
	diskOptions = []string{
		"-drive", "-blockdev", "-hda", "-hdb", "-hdc", "-hdd", "-fda", "-fdb", "-sd", "-mtdblock", "-readconfig",
	}
	// portableOptions take nothing from the host but the files that they name, which QEMU only reads.
	portableOptions = []string{
		"-accel", "-acpitable", "-bios", "-boot", "-compat", "-cpu", "-d", "-device", "-fw_cfg", "-global", "-k", "-m",
		"-M", "-machine", "-msg", "-name", "-nodefaults", "-nographic", "-option-rom", "-overcommit", "-rtc",
		"-sandbox", "-set", "-smbios", "-smp", "-usb", "-vga",
	}
)

// isDisk reports whether the option gives the guest storage that it can write to.
func (o option) isDisk() bool {
	readOnly := slices.ContainsFunc(o.settings(), func(s string) bool {
		return slices.Contains([]string{"readonly", "readonly=on", "read-only=on", "media=cdrom", "if=pflash"}, s)
	})
	replacesFile := o.name == "-set" && strings.HasPrefix(o.value, "drive.") && len(o.paths()) > 0
	return replacesFile || slices.Contains(diskOptions, o.name) && !readOnly
}

func (o option) isPortable() bool {
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(o.settings(), func(s string) bool {
			return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
		})
	}
	switch {
	case slices.ContainsFunc(o.paths(), IsDevice):
		return false
	case o.name == "-netdev", o.name == "-nic":
		return has("user", "type=user") && !has("hostfwd=", "guestfwd=") && len(o.paths()) == 0
	case o.name == "-device":
		return !has("vfio", "driver=vfio", "usb-host", "driver=usb-host", "vhost", "driver=vhost")
	}
	return strings.HasPrefix(o.name, "-no-") || slices.Contains(portableOptions, o.name)
}

// diskObstacles returns the obstacles that come with the disks in <qemu:commandline>.
func diskObstacles(options []option) (o obstacles) {
	for _, opt := range options {
		if what := opt.value; opt.isDisk() {
			if paths := opt.paths(); len(paths) > 0 {
				what = paths[0]
			} else if strings.ContainsAny(what, ":{") { // The address of a server may have a password.
				what = "of " + opt.name
			}
			o.add("its qemu:commandline has the disk "+what+", which libvirt can't copy",
				"make it a <disk> with `virsh edit`", hypervisor.CanMove, hypervisor.CanSnapshot)
		}
	}
	return o
}

func (t *ties) checkCommandLine(root *xmlpatch.Element) {
	options := readOptions(root)
	t.obstacles = append(t.obstacles, diskObstacles(options)...)
	for _, opt := range options {
		switch {
		case opt.isDisk():
		case opt.isPortable():
			for _, file := range opt.paths() {
				t.need(NeedFile, file)
			}
		default:
			t.tie("its qemu:commandline has " + strings.Join(append([]string{opt.name}, opt.paths()...), " ") +
				", which may not work on another host")
		}
	}
	for _, env := range root.Child("*:commandline").All("*:env") {
		t.checkPaths(env)
	}
}
