// Package foundxml reads the XML of a domain that novaplan didn't make: its devices, the other tools that manage it,
// and the obstacles to operations on it. It does no I/O. Begin at [Describe].
package foundxml

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// Describe parses a domain's XML. Only its host knows the sizes of its disks, most backing files, and the path of a
// disk that is named by pool and volume. Found.Document is the XML, compressed with gzip.
func Describe(text string) (hypervisor.Found, error) {
	decoded, err := domainxml.Decode(text)
	if err != nil {
		return hypervisor.Found{}, err
	}
	root, err := parse(text)
	if err != nil {
		return hypervisor.Found{}, err
	}
	if root.Local != "domain" {
		return hypervisor.Found{}, fmt.Errorf("domain XML: it begins with <%s>", root.Local)
	}
	osType := root.Child("os", "type")
	return hypervisor.Found{
		Document: pack(root), Digest: digest(root),
		Title: root.Child("title").Text(), OS: osName(root.Child("metadata", "*:libosinfo", "*:os").Attr("id")),
		VirtType: decoded.VirtType, Arch: osType.Attr("arch"), Machine: osType.Attr("machine"),
		CPU: describeCPU(root.Child("cpu")), VCPUs: decoded.VCPUs, MemoryMiB: decoded.MemoryMiB,
		Disks: describeDisks(root), NICs: describeNICs(root), TPM: decoded.TPM.Version,
		MTUs:     domainxml.MTUs(root),
		Managers: findManagers(root), Obstacles: findObstacles(root), Nova: describeNova(root),
	}, nil
}

// describeCPU returns the named model that a domain asks for, or "" if it takes whatever its host has.
func describeCPU(e *xmlpatch.Element) string {
	cpu := cpuxml.CPU{Model: e.Child("model").Text(), Vendor: e.Child("vendor").Text()}
	if cpu.Model == "" || cmp.Or(e.Attr("mode"), "custom") != "custom" {
		return ""
	}
	for _, f := range e.All("feature") {
		if policy := cmp.Or(f.Attr("policy"), "require"); policy != "optional" {
			cpu.Features = append(cpu.Features, cpuxml.Feature{Policy: policy, Name: f.Attr("name")})
		}
	}
	return cpu.Migratable().String()
}

// describeDisks returns the disks and inserted media in the definition's order, except that the root disk is first.
func describeDisks(root *xmlpatch.Element) []hypervisor.FoundDisk {
	var disks []hypervisor.FoundDisk
	first, firstRank := 0, 0
	for _, e := range root.Child("devices").All("disk") {
		if isEmptyDrive(e) || isPatched(e) {
			continue
		}
		disk := hypervisor.FoundDisk{
			Target: e.Child("target").Attr("dev"), Path: sourcePath(e), Format: diskFormat(e),
			Block: e.Attr("type") == "block", CDROM: isRemovable(e),
			ReadOnly: e.Has("readonly"), Shareable: e.Has("shareable"),
			DataFile: sourcePath(e.Child("source", "dataStore")),
		}
		if source := e.Child("source"); source.Attr("protocol") == "rbd" {
			disk.Path, disk.Block, disk.Ceph = domainxml.SourcePath(source), true, cephLogin(e)
		}
		for below := e.Child("backingStore"); sourcePath(below) != ""; below = below.Child("backingStore") {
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
func bootRank(disk *xmlpatch.Element) int {
	const unordered = 1 << 20
	switch order := number(disk.Child("boot"), "order"); {
	case isRemovable(disk):
		return unordered + 2
	case order > 0:
		return min(order, unordered-1)
	case disk.Has("readonly"):
		return unordered + 1
	}
	return unordered
}

// isPatched reports whether an xml_patch added the device, which therefore isn't the guest's own.
func isPatched(device *xmlpatch.Element) bool {
	return domainxml.IsPatched(device.Child("alias").Attr("name"))
}

func diskFormat(disk *xmlpatch.Element) string {
	return cmp.Or(disk.Child("driver").Attr("type"), "raw")
}

func isRemovable(disk *xmlpatch.Element) bool {
	return disk.Attr("device") == "cdrom" || disk.Attr("device") == "floppy"
}

func isEmptyDrive(disk *xmlpatch.Element) bool {
	source := disk.Child("source")
	return isRemovable(disk) &&
		cmp.Or(sourcePath(disk), source.Attr("volume"), source.Attr("protocol"), source.Attr("dir")) == ""
}

func sourcePath(disk *xmlpatch.Element) string {
	return cmp.Or(disk.Child("source").Attr("file"), disk.Child("source").Attr("dev"))
}

func describeNICs(root *xmlpatch.Element) []hypervisor.FoundNIC {
	var nics []hypervisor.FoundNIC
	for _, e := range root.Child("devices").All("interface") {
		if isPatched(e) {
			continue
		}
		source := e.Child("source")
		nic := hypervisor.FoundNIC{
			MAC: strings.ToLower(e.Child("mac").Attr("address")), Type: e.Attr("type"),
			Source: cmp.Or(source.Attr("network"), source.Attr("bridge"), source.Attr("dev")),
			Model:  e.Child("model").Attr("type"), OVS: e.Child("virtualport").Attr("type") == "openvswitch",
			Neutron: domainxml.IsNeutronPort(e) && domainxml.IsNovas(root),
		}
		if nic.Type == "direct" {
			nic.Mode = cmp.Or(source.Attr("mode"), "vepa")
		}
		if vlan := e.Child("vlan"); vlan.Attr("trunk") != "yes" && len(vlan.All("tag")) == 1 {
			nic.VLAN = number(vlan.Child("tag"), "id")
		}
		nics = append(nics, nic)
	}
	return nics
}
