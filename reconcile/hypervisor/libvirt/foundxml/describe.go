// Package foundxml reads the XML of a domain that novaplan didn't make: what it consists of, which other tools manage
// it, and what novaplan can't do with it. It does no I/O. Begin at [Describe].
package foundxml

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// Describe returns what a domain's XML tells. Only its host knows the sizes of its disks, most backing files, and the
// path of a disk that is named by pool and volume. Found.Document is the XML, compressed with gzip.
func Describe(text string) (hypervisor.Found, error) {
	decoded, err := domainxml.Decode(text)
	if err != nil {
		return hypervisor.Found{}, err
	}
	root, err := parse(text)
	if err != nil {
		return hypervisor.Found{}, err
	}
	if root.XMLName.Local != "domain" {
		return hypervisor.Found{}, fmt.Errorf("domain XML: it begins with <%s>", root.XMLName.Local)
	}
	document, err := pack(text)
	if err != nil {
		return hypervisor.Found{}, fmt.Errorf("domain XML: %w", err)
	}
	osType := root.child("os", "type")
	return hypervisor.Found{
		Document: document, Digest: digest(root),
		Title: root.child("title").text(), OS: osName(root.child("metadata", "libosinfo", "os").attr("id")),
		VirtType: decoded.VirtType, Arch: osType.attr("arch"), Machine: osType.attr("machine"),
		CPU: describeCPU(root.child("cpu")), VCPUs: decoded.VCPUs, MemoryMiB: decoded.MemoryMiB,
		Disks: describeDisks(root), NICs: describeNICs(root),
		Managers: findManagers(root), Obstacles: findObstacles(root),
	}, nil
}

// describeCPU returns the named model that a domain asks for, or "" if it takes whatever its host has.
func describeCPU(e element) string {
	cpu := cpuxml.CPU{Model: e.child("model").text(), Vendor: e.child("vendor").text()}
	if cpu.Model == "" || cmp.Or(e.attr("mode"), "custom") != "custom" {
		return ""
	}
	for _, f := range e.all("feature") {
		if policy := cmp.Or(f.attr("policy"), "require"); policy != "optional" {
			cpu.Features = append(cpu.Features, cpuxml.Feature{Policy: policy, Name: f.attr("name")})
		}
	}
	return cpu.Migratable().String()
}

// describeDisks returns the disks and inserted media in the definition's order, except that the root disk is first.
func describeDisks(root element) []hypervisor.FoundDisk {
	var disks []hypervisor.FoundDisk
	first, firstRank := 0, 0
	for _, e := range root.child("devices").all("disk") {
		if isEmptyDrive(e) || isPatched(e) {
			continue
		}
		disk := hypervisor.FoundDisk{
			Target: e.child("target").attr("dev"), Path: sourcePath(e), Format: diskFormat(e),
			Block: e.attr("type") == "block", CDROM: isRemovable(e),
			ReadOnly: e.has("readonly"), Shareable: e.has("shareable"),
			DataFile: sourcePath(e.child("source", "dataStore")),
		}
		for below := e.child("backingStore"); sourcePath(below) != ""; below = below.child("backingStore") {
			disk.Backing = append(disk.Backing, sourcePath(below))
		}
		if rank := bootRank(e); len(disks) == 0 || rank < firstRank {
			first, firstRank = len(disks), rank
		}
		disks = append(disks, disk)
	}
	if first > 0 {
		boot := disks[first]
		disks = slices.Insert(slices.Delete(disks, first, first+1), 0, boot)
	}
	return disks
}

// bootRank is lowest for the disk that holds the guest's system. An installer's CD-ROM may boot before it.
func bootRank(disk element) int {
	const unordered = 1 << 20
	switch order := disk.child("boot").number("order"); {
	case isRemovable(disk):
		return unordered + 2
	case order > 0:
		return min(order, unordered-1)
	case disk.has("readonly"):
		return unordered + 1
	}
	return unordered
}

// isPatched reports whether an xml_patch added the device, which therefore isn't the guest's own.
func isPatched(device element) bool { return domainxml.IsPatched(device.child("alias").attr("name")) }

func diskFormat(disk element) string { return cmp.Or(disk.child("driver").attr("type"), "raw") }

func isRemovable(disk element) bool {
	return disk.attr("device") == "cdrom" || disk.attr("device") == "floppy"
}

func isEmptyDrive(disk element) bool {
	source := disk.child("source")
	return isRemovable(disk) &&
		cmp.Or(sourcePath(disk), source.attr("volume"), source.attr("protocol"), source.attr("dir")) == ""
}

func sourcePath(disk element) string {
	return cmp.Or(disk.child("source").attr("file"), disk.child("source").attr("dev"))
}

func describeNICs(root element) []hypervisor.FoundNIC {
	var nics []hypervisor.FoundNIC
	for _, e := range root.child("devices").all("interface") {
		if isPatched(e) {
			continue
		}
		source := e.child("source")
		nic := hypervisor.FoundNIC{
			MAC: strings.ToLower(e.child("mac").attr("address")), Type: e.attr("type"),
			Source: cmp.Or(source.attr("network"), source.attr("bridge"), source.attr("dev")),
			Model:  e.child("model").attr("type"), OVS: e.child("virtualport").attr("type") == "openvswitch",
		}
		if nic.Type == "direct" {
			nic.Mode = cmp.Or(source.attr("mode"), "vepa")
		}
		if vlan := e.child("vlan"); vlan.attr("trunk") != "yes" && len(vlan.all("tag")) == 1 {
			nic.VLAN = vlan.child("tag").number("id")
		}
		nics = append(nics, nic)
	}
	return nics
}
