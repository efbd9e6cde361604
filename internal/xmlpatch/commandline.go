package xmlpatch

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
)

// Option is an option in <qemu:commandline>, which libvirt passes to QEMU unread.
type Option struct {
	Name  string // with one dash
	Value string
}

// ReadOptions returns the options in the <qemu:commandline> of a domain.
func ReadOptions(root *Element) []Option { return optionsOf(root.Child("*:commandline").All("*:arg")) }

func optionsOf(args []*Element) (options []Option) {
	for _, arg := range args {
		text := arg.Attr("value")
		switch last := len(options) - 1; {
		case strings.HasPrefix(text, "-"):
			options = append(options, Option{Name: "-" + strings.TrimLeft(text, "-")})
		case last >= 0 && options[last].Value == "":
			options[last].Value = text
		default: // QEMU takes an argument without an option for the first disk.
			options = append(options, Option{Name: "-hda", Value: text})
		}
	}
	return options
}

// settings returns the option's value as a list of "key=value", whether it is written like that or in JSON.
func (o Option) settings() []string {
	var tree any
	if strings.HasPrefix(o.Value, "{") && json.Unmarshal([]byte(o.Value), &tree) == nil {
		return flatten("", tree)
	}
	const comma = "\x00" // Two commas stand for one.
	list := strings.Split(strings.ReplaceAll(o.Value, ",,", comma), ",")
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

// Paths returns the absolute paths that the option names, also behind a prefix such as "file=" or "fat:rw:".
func (o Option) Paths() (paths []string) {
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

// IsDisk reports whether the option gives the guest storage that it can write to.
func (o Option) IsDisk() bool {
	readOnly := slices.ContainsFunc(o.settings(), func(s string) bool {
		return slices.Contains([]string{"readonly", "readonly=on", "read-only=on", "media=cdrom", "if=pflash"}, s)
	})
	replacesFile := o.Name == "-set" && strings.HasPrefix(o.Value, "drive.") && len(o.Paths()) > 0
	return replacesFile || slices.Contains(diskOptions, o.Name) && !readOnly
}

// IsPortable reports whether the option takes nothing from the host but files that QEMU only reads.
func (o Option) IsPortable() bool {
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(o.settings(), func(s string) bool {
			return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
		})
	}
	switch {
	case slices.ContainsFunc(o.Paths(), IsDevice):
		return false
	case o.Name == "-netdev", o.Name == "-nic":
		return has("user", "type=user") && !has("hostfwd=", "guestfwd=") && len(o.Paths()) == 0
	case o.Name == "-device":
		return !has("vfio", "driver=vfio", "usb-host", "driver=usb-host", "vhost", "driver=vhost")
	}
	return strings.HasPrefix(o.Name, "-no-") || slices.Contains(portableOptions, o.Name)
}

// IsDevice reports whether a path names a device or a kernel pseudo-file.
func IsDevice(file string) bool {
	file = path.Clean(file) + "/"
	return strings.HasPrefix(file, "/dev/") && !strings.HasPrefix(file, "/dev/shm/") ||
		strings.HasPrefix(file, "/proc/") || strings.HasPrefix(file, "/sys/")
}
