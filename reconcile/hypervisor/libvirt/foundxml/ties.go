package foundxml

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// Need is something that a domain's definition asks of every host that runs it.
type Need struct {
	Kind NeedKind
	Name string
}

// NeedKind is the kind of resource that a Need names.
type NeedKind string

// The kinds of need. Each is the noun that messages use.
const (
	NeedFile      NeedKind = "file"
	NeedFolder    NeedKind = "folder"
	NeedEmulator  NeedKind = "emulator"
	NeedFirmware  NeedKind = "firmware" // one that libvirt selects: "efi"
	NeedDisplay   NeedKind = "display"  // "spice" or "vnc"
	NeedFilter    NeedKind = "nwfilter"
	NeedNetwork   NeedKind = "network"
	NeedSecret    NeedKind = "secret" // a UUID, or a type and a usage with a space between
	NeedSecurity  NeedKind = "security driver"
	NeedCPU       NeedKind = "CPU"        // a number
	NeedNode      NeedKind = "NUMA node"  // a number
	NeedHugePages NeedKind = "huge pages" // their size in KiB, or "0" for any
	// NeedUnused is something that only one domain of a host can have, such as "port 5901".
	NeedUnused NeedKind = "unused"
)

// ties collects a definition's dependencies on its host. A dependency that can be checked on another host is a need.
// Everything else that isn't known to be portable is an obstacle.
type ties struct {
	obstacles
	nova  bool // the domain is OpenStack Nova's
	needs []Need
	holds []string // resources that the running guest holds exclusively; see NeedUnused
}

// Needs returns the host resources that a domain's XML requires, apart from disks and the networks of its interfaces.
func Needs(text string) ([]Need, error) {
	root, err := parse(text)
	return findTies(root).needs, err
}

// Holds returns the names of NeedUnused that no other domain can have next to the one of this XML.
func Holds(text string) ([]string, error) {
	root, err := parse(text)
	return findTies(root).holds, err
}

func (t *ties) need(kind NeedKind, name string) {
	if n := (Need{kind, name}); name != "" && !slices.Contains(t.needs, n) {
		t.needs = append(t.needs, n)
	}
}

func (t *ties) claim(what string) {
	t.need(NeedUnused, what)
	t.holds = append(t.holds, what)
}

func (t *ties) tie(why string) { t.add(why, "remove that with `virsh edit`", hypervisor.CanMove) }

// These elements are portable, unless they hold a path or are checked by name below.
var (
	portableSettings = []string{
		"name", "uuid", "hwuuid", "genid", "maxMemory", "memory", "currentMemory", "blkiotune", "memtune", "vcpus",
		"iothreads", "iothreadids", "defaultiothread", "idmap", "features", "cpu", "clock", "on_poweroff", "on_reboot",
		"on_crash", "on_lockfailure", "pm", "perf", "keywrap", "launchSecurity", "throttlegroups", "override",
		"capabilities", "deprecation",
	}
	portableDevices = []string{
		"controller", "input", "sound", "video", "redirfilter", "hub", "watchdog", "memballoon", "nvram", "panic",
		"memory", "iommu", "crypto",
	}
)

func findTies(root *xmlpatch.Element) *ties {
	t := &ties{nova: domainxml.IsNovas(root)}
	if t.nova {
		root = asAfterNova(root)
	}
	for _, e := range root.Children() {
		switch name := e.Local; name {
		case "title", "description", "metadata":
		case "devices":
			for _, device := range e.Children() {
				t.checkDevice(device)
			}
		case "os":
			t.checkOS(e)
		case "commandline":
			t.checkCommandLine(root)
		case "vcpu", "cputune", "numatune", "memoryBacking":
			t.checkTuning(e)
		case "sysinfo":
			for _, entry := range e.All("entry") {
				t.need(NeedFile, entry.Attr("file"))
			}
		case "seclabel":
			if e.Attr("type") == "static" {
				t.need(NeedSecurity, e.Attr("model"))
			}
		case "resource":
			if partition := e.Child("partition").Text(); partition != "" && partition != "/machine" {
				t.tie("it runs in the partition " + partition + " of its host")
			}
		default:
			t.checkListed(e, portableSettings)
		}
	}
	return t
}

func (t *ties) checkListed(e *xmlpatch.Element, portable []string) {
	if slices.Contains(portable, e.Local) {
		t.checkPaths(e)
	} else {
		t.tie("it has <" + e.Local + ">, which may not work on another host")
	}
}

// checkPaths makes an obstacle of every path in an element.
func (t *ties) checkPaths(top *xmlpatch.Element) {
	walkSettings(top, func(e *xmlpatch.Element) {
		values := []string{e.Text()}
		for _, a := range e.Attrs {
			values = append(values, strings.TrimPrefix(a.Value, "unix:"))
		}
		for _, value := range values {
			if name := top.Local; path.IsAbs(value) {
				if top.Space != "" {
					name = "qemu:" + name
				}
				t.tie("its <" + name + "> names " + value + " of its host")
			}
		}
	})
}

func (t *ties) checkOS(os *xmlpatch.Element) {
	if os.Attr("firmware") == "efi" && os.Child("loader").Text() == "" {
		t.need(NeedFirmware, "efi")
	}
	for _, file := range firmwareFiles(os) {
		t.need(NeedFile, file)
	}
	nvram := os.Child("nvram")
	if file := cmp.Or(nvram.Text(), nvram.Child("source").Attr("file")); file != "" {
		t.needFolderOf(file)
	} else if nvram.Attr("type") == "block" {
		t.tie("its UEFI variables are on the block device " + nvram.Child("source").Attr("dev"))
	}
}

// firmwareFiles returns the files that a domain only reads to boot. Some may be "".
func firmwareFiles(os *xmlpatch.Element) []string {
	files := []string{os.Child("nvram").Attr("template")}
	for _, name := range []string{"loader", "kernel", "initrd", "dtb", "shim"} {
		files = append(files, os.Child(name).Text())
	}
	for _, table := range os.Child("acpi").All("table") {
		files = append(files, table.Text())
	}
	return files
}

// madeByLibvirt matches the paths whose folders libvirt creates by itself.
var madeByLibvirt = lazy.Regexp(`/libvirt/qemu/(nvram/[^/]+$|channel/|domain-)|^/var/log/libvirt/qemu/[^/]+$`)

// needFolderOf notes a file or socket that the host creates for the guest.
func (t *ties) needFolderOf(file string) {
	if path.IsAbs(file) && !IsDevice(file) && !madeByLibvirt().MatchString(file) {
		t.need(NeedFolder, path.Dir(file))
	}
}

// IsDevice reports whether a path names a device or a kernel pseudo-file.
func IsDevice(file string) bool { return xmlpatch.IsDevice(file) }

func (t *ties) checkTuning(top *xmlpatch.Element) {
	walkSettings(top, func(e *xmlpatch.Element) {
		t.need(NeedCPU, highest(e.Attr("cpuset")))
		if top.Local == "numatune" { // Elsewhere, nodeset names cells of the guest.
			t.need(NeedNode, highest(e.Attr("nodeset")))
		}
		switch name := e.Local; {
		case name == "cachetune", name == "memorytune":
			t.tie("its <" + name + "> reserves a part of its host's processor")
		case name == "hugepages" && !e.Has("page"):
			t.need(NeedHugePages, "0")
		case name == "hugepages":
			page := e.Child("page")
			shift := map[byte]int{'M': 10, 'G': 20}[strings.ToUpper(page.Attr("unit") + "K")[0]]
			t.need(NeedHugePages, strconv.Itoa(number(page, "size")<<shift))
		}
	})
}

// highest returns the highest number in a set such as "0-3,^2,8", or "" if it is empty.
func highest(set string) string {
	most := -1
	for part := range strings.SplitSeq(set, ",") {
		if n, err := strconv.Atoi(part[strings.LastIndex(part, "-")+1:]); err == nil {
			most = max(most, n)
		}
	}
	if most < 0 {
		return ""
	}
	return strconv.Itoa(most)
}

// isOnEveryHost reports whether every host can listen on an address.
func isOnEveryHost(address string) bool {
	ip, _ := netip.ParseAddr(strings.Trim(address, "[]"))
	return address == "" || ip.IsUnspecified() || isLoopback(address)
}

func isLoopback(address string) bool {
	ip, _ := netip.ParseAddr(strings.Trim(address, "[]"))
	return address == "localhost" || ip.IsLoopback()
}
