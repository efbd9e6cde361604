package domainxml

import (
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Amend edits the XML of an adopted guest until its stamp, sizes, volumes and NICs agree with def, and keeps every
// other byte. Encode would lose all that our schema doesn't know, and move the devices that it does know.
//
// The guest's own disks are as the document has them, unless def.Renames says otherwise. Its owner may have changed
// them, and pointing a domain back at the file under an external snapshot would destroy both.
func Amend(text string, def hypervisor.Definition) (string, error) {
	was, err := Decode(text)
	if err != nil {
		return "", err
	}
	if !strings.EqualFold(was.UUID, def.UUID) {
		return "", fmt.Errorf("the definition of domain %s has the UUID %q", def.UUID, was.UUID)
	}
	if files := renamedVolumes(was, def.Renames); len(files) > 0 {
		if text, err = Repoint(text, files); err != nil {
			return "", err
		}
		return Amend(text, def)
	}
	renames := slices.DeleteFunc(slices.Clone(def.Renames), func(r hypervisor.DiskRename) bool {
		isFound := func(other hypervisor.DiskRename) bool { // A disk may have had several paths.
			return other.To == r.To && slices.Contains(was.Paths(), other.From)
		}
		return slices.Contains(was.Paths(), r.To) || !isFound(r) && slices.ContainsFunc(def.Renames, isFound)
	})
	if text, err = Retarget(text, def.Stamp, nil, renames); err != nil {
		return "", err
	}
	if text, err = FitDrivers(text, def.Renames); err != nil {
		return "", err
	}
	if text, err = withPortsReplugged(text, def); err != nil {
		return "", err
	}
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	devices := root.Child("devices")
	if !root.Has("memory") || !root.Has("vcpu") || !devices.HasEndTag() {
		return "", errors.New("domain XML: no memory, vCPUs or devices")
	}
	volumes, err := amendVolumes(devices, def)
	if err != nil {
		return "", err
	}
	nics, err := amendNICs(root, def)
	if err != nil {
		return "", err
	}
	return root.Document(slices.Concat(amendSize(root, was, def), amendFormats(devices, def),
		amendLimits(devices, def), volumes, nics)...), nil
}

// amendSize keeps a balloon and spare vCPUs as long as the size stays, and spare vCPUs as long as there are enough.
func amendSize(root *xmlpatch.Element, was Decoded, def hypervisor.Definition) (edits []xmlpatch.Splice) {
	for _, name := range []string{"memory", "currentMemory"} {
		if e := root.Child(name); e.HasEndTag() && def.MemoryMiB != was.MemoryMiB {
			edits = append(edits, e.UpdateAttr("unit", "KiB"), e.SetText(strconv.FormatInt(def.MemoryMiB<<10, 10)))
		}
	}
	vcpu, count := root.Child("vcpu"), strconv.Itoa(def.VCPUs)
	if def.VCPUs != was.VCPUs {
		edits = append(edits, vcpu.UpdateAttr("current", count))
		if def.VCPUs > was.Most.VCPUs && vcpu.HasEndTag() {
			edits = append(edits, vcpu.SetText(count))
		}
	}
	return edits
}

// renamedVolumes returns, by device name, the new files of renamed disks that the document names by pool and volume. It
// leaves out a name that two of them have.
func renamedVolumes(was Decoded, renames []hypervisor.DiskRename) map[string]string {
	files := map[string]string{}
	for _, r := range renames {
		named := slices.DeleteFunc(slices.Clone(was.Disks), func(d DiskTarget) bool {
			return d.Volume != path.Base(r.From)
		})
		if len(named) == 1 && !slices.Contains(was.Paths(), r.From) && !slices.Contains(was.Paths(), r.To) {
			files[named[0].Dev] = r.To
		}
	}
	return files
}

// amendFormats gives renamed disks the format of their new files. A raw disk comes back from a backup as qcow2.
func amendFormats(devices *xmlpatch.Element, def hypervisor.Definition) (edits []xmlpatch.Splice) {
	for _, e := range devices.All("disk") {
		file, driver := SourcePath(e.Child("source")), e.Child("driver")
		at := slices.IndexFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Path == file })
		if at >= 0 && driver != nil && driver.Attr("type") != def.Disks[at].Format &&
			slices.ContainsFunc(def.Renames, func(r hypervisor.DiskRename) bool { return r.To == file }) {
			edits = append(edits, driver.UpdateAttr("type", def.Disks[at].Format))
		}
	}
	return edits
}

// amendLimits replaces the I/O limits of the volumes that are Tuned.
func amendLimits(devices *xmlpatch.Element, def hypervisor.Definition) (edits []xmlpatch.Splice) {
	for _, e := range devices.All("disk") {
		file := SourcePath(e.Child("source"))
		at := slices.IndexFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Path == file && d.Tuned })
		if at < 0 {
			continue
		}
		if old := e.Child("iotune"); old != nil {
			edits = append(edits, old.Replace(""))
		}
		if limits := def.Disks[at].Limits; limits != (hypervisor.IOLimits{}) {
			var text strings.Builder
			_ = xml.NewEncoder(&text).EncodeElement(ioTune(limits), xml.StartElement{Name: xml.Name{Local: "iotune"}})
			edits = append(edits, e.Append(text.String()))
		}
	}
	return edits
}

// isVolumeFile reports whether a file has the name that novaplan gives its volumes, wherever they have moved.
func isVolumeFile(file string) bool {
	name := path.Base(file)
	return strings.HasPrefix(name, "np-") && strings.Contains(name, "-volume")
}

// amendVolumes adds newly attached volumes to the domain, and removes detached ones.
func amendVolumes(devices *xmlpatch.Element, def hypervisor.Definition) (edits []xmlpatch.Splice, err error) {
	var kept []DiskTarget
	for _, e := range devices.All("disk") {
		file := SourcePath(e.Child("source"))
		if isVolumeFile(file) && !slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Path == file }) {
			edits = append(edits, e.Replace(""))
		} else {
			kept = append(kept, DiskTarget{Path: file, Dev: e.Child("target").Attr("dev")})
		}
	}
	added := ""
	for _, d := range def.Disks {
		if d.Role != hypervisor.DiskVolume || slices.ContainsFunc(kept, func(k DiskTarget) bool { return k.Path == d.Path }) {
			continue
		}
		d.Slot = FreeSlot(d.Slot, kept)
		one, err := DiskXML(d)
		if err != nil {
			return nil, err
		}
		added, kept = added+one, append(kept, DiskTarget{Path: d.Path, Dev: slotDevice(d.Slot)})
	}
	return append(edits, devices.Append(added)), nil
}

// FreeSlot returns the first slot from slot on whose name none of the disks has. Only the disks of an adopted guest can
// be in a volume's way.
func FreeSlot(slot int, disks []DiskTarget) int {
	for slices.ContainsFunc(disks, func(d DiskTarget) bool { return d.Dev == slotDevice(slot) }) {
		slot++
	}
	return slot
}

func slotDevice(slot int) string { return "vd" + spec.DiskLetters(slot) }

// amendNICs adds, changes and removes the interfaces that def names, and leaves the others alone.
func amendNICs(root *xmlpatch.Element, def hypervisor.Definition) (edits []xmlpatch.Splice, err error) {
	devices, byMAC := root.Child("devices"), interfacesByMAC(root)
	added := ""
	for _, nic := range def.NICs {
		wanted, err := NICXML(nic, def)
		if err != nil {
			return nil, err
		}
		want, err := xmlpatch.Parse(wanted)
		if err != nil {
			return nil, err
		}
		if have := byMAC[strings.ToLower(nic.MAC)]; have != nil {
			edits = append(edits, amendNIC(have, want, nic, FilterName(def.UUID, nic.MAC))...)
			delete(byMAC, strings.ToLower(nic.MAC))
		} else {
			added += wanted
		}
	}
	for _, mac := range def.DropMACs {
		if e := byMAC[strings.ToLower(mac)]; e != nil {
			edits = append(edits, e.Replace(""))
			delete(byMAC, strings.ToLower(mac))
		}
	}
	return append(edits, devices.Append(added)), nil
}

// amendNIC returns the edits that make the interface have like want. What nic doesn't state stays: a port group, a
// boot order, the address on the bus, another's filter.
func amendNIC(have, want *xmlpatch.Element, nic hypervisor.NIC, ownFilter string) (edits []xmlpatch.Splice) {
	take := func(name string) { edits = append(edits, have.Put(name, want.Child(name).XML())) }
	tag := func(e *xmlpatch.Element) string { return e.Child("vlan").Child("tag").Attr("id") }
	otherSource := slices.ContainsFunc(want.Child("source").Attrs, func(a xmlpatch.Attribute) bool {
		return have.Child("source").Attr(a.Local) != a.Value
	})
	if have.Attr("type") != want.Attr("type") || otherSource || nic.Kind != hypervisor.NetworkLibvirt &&
		(have.Child("virtualport").Attr("type") == virtualPortOVS) != (nic.Kind == hypervisor.NetworkOVS) {
		edits = append(edits, have.UpdateAttr("type", want.Attr("type")))
		take("source")
		take("virtualport")
		take("vlan")
	} else if tag(have) != tag(want) && (nic.VLAN != 0 || !isTrunk(have.Child("vlan"))) {
		take("vlan")
	}
	if nic.Model != "" && have.Child("model").Attr("type") != nic.Model {
		take("model")
		take("driver") // Its queues and offloads are those of the old model.
	}
	if nic.MTU > 0 && have.Child("mtu").Attr("size") != strconv.Itoa(nic.MTU) {
		take("mtu")
	}
	if (have.Child("filterref").Attr("filter") == ownFilter) != (nic.Filter != nil) {
		take("filterref")
	}
	if nic.Link != "" && have.Child("link").Attr("state") != want.Child("link").Attr("state") {
		take("link")
	}
	return edits
}

// isTrunk reports whether a <vlan> passes tags on to the guest, which no nic block can say.
func isTrunk(vlan *xmlpatch.Element) bool {
	return vlan.Attr("trunk") == "yes" || len(vlan.All("tag")) > 1
}
