package foundxml

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// StartNeed is something that a domain's own host must have at each start. Its former manager may have made it.
type StartNeed struct {
	Need
	Subject string // see hypervisor.Obstacle.Subject
	Usage   string // of a secret: "vtpm", "ceph", "iscsi" or "passphrase"
}

// The kinds of need that only a StartNeed has.
const (
	NeedMdev  NeedKind = "mediated device" // its UUID
	NeedMount NeedKind = "mount"           // a folder on which Nova has mounted a share
	NeedLogin NeedKind = "login"           // a block device that is there only once the host has connected to it
	NeedPort  NeedKind = "port"            // an interface's back end, in words; libvirt can't tell who makes it
)

// StartNeeds returns what a domain's XML needs of its host at each start, apart from the files of its disks and the
// ports that FoundNIC.Neutron marks.
func StartNeeds(text string) (all []StartNeed, _ error) {
	root, err := parse(text)
	if err != nil {
		return nil, err
	}
	nova := domainxml.IsNovas(root)
	for _, e := range root.Child("devices").Children() {
		for _, n := range startNeedsOf(e, nova) {
			if n.Name != "" && !slices.Contains(all, n) {
				all = append(all, n)
			}
		}
	}
	for _, n := range findTies(root).needs {
		if n.Kind == NeedCPU || n.Kind == NeedFilter {
			all = append(all, StartNeed{Need: n, Subject: strings.ToLower(string(n.Kind))})
		}
	}
	return all, nil
}

func startNeedsOf(device *xmlpatch.Element, nova bool) []StartNeed {
	kind, source := device.Attr("type"), device.Child("source")
	one := func(kind NeedKind, name, subject string) []StartNeed {
		return []StartNeed{{Need: Need{kind, name}, Subject: subject}}
	}
	switch device.Local {
	case "disk":
		return startNeedsOfDisk(device, nova)
	case "tpm":
		return []StartNeed{{Need: Need{NeedSecret, secretOfTPM(device)}, Subject: "tpm", Usage: "vtpm"}}
	case "hostdev":
		if kind == "mdev" {
			return one(NeedMdev, source.Child("address").Attr("uuid"), "mdev")
		}
	case "filesystem":
		if dir := path.Clean(source.Attr("dir")); hypervisor.IsNovaMount(dir) {
			return one(NeedMount, dir, device.Child("target").Attr("dir"))
		}
	case "interface":
		if nova && slices.Contains([]string{"vhostuser", "hostdev", "vdpa", "direct"}, kind) {
			backEnd := strings.TrimSpace(kind + " " + cmp.Or(source.Attr("path"), source.Attr("dev")))
			return one(NeedPort, backEnd, "port-"+strings.ToLower(device.Child("mac").Attr("address")))
		}
	case "serial", "console":
		log := cmp.Or(device.Child("log").Attr("file"), source.Attr("path"))
		if nova && path.Base(log) == "console.log" {
			return one(NeedFolder, path.Dir(log), "console")
		}
	}
	return nil
}

func startNeedsOfDisk(disk *xmlpatch.Element, nova bool) (all []StartNeed) {
	target, file := disk.Child("target").Attr("dev"), sourcePath(disk)
	walkSettings(disk, func(e *xmlpatch.Element) {
		if e.Local == "secret" {
			name := cmp.Or(e.Attr("uuid"), e.Attr("type")+" "+e.Attr("usage"))
			all = append(all, StartNeed{Need: Need{NeedSecret, name}, Subject: target, Usage: e.Attr("type")})
		}
	})
	switch {
	case hypervisor.IsCinderFile(file), hypervisor.IsNovaMount(path.Dir(file)):
		all = append(all, StartNeed{Need: Need{NeedMount, path.Dir(file)}, Subject: target})
	case strings.HasPrefix(file, "/dev/disk/by-path/ip-"), nova && isConnectedByNova(file):
		all = append(all, StartNeed{Need: Need{NeedLogin, file}, Subject: target})
	}
	return all
}

// isConnectedByNova reports whether a device of one of Nova's guests is named as by os-brick or dm-crypt.
// Nova's own logical volumes, which LVM activates at boot, are named /dev/GROUP/VOLUME.
func isConnectedByNova(device string) bool {
	folders := []string{"disk", "mapper", "md", "rbd", "storpool", "storpool-byid"}
	return slices.ContainsFunc(folders, func(dir string) bool { return strings.HasPrefix(device, "/dev/"+dir+"/") })
}
