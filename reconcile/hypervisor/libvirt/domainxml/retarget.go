package domainxml

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Retarget returns a domain's XML with a new stamp, new NIC sources and new disk paths, and keeps every other byte.
// NICs are matched by MAC and disks by path; it is an error to name one that the domain lacks. A renamed disk loses its
// <backingStore>, so that libvirt reads the backing chain from the new file.
func Retarget(
	text string, stamp hypervisor.Stamp, nics []hypervisor.NIC, files []hypervisor.DiskRename,
) (string, error) {
	stampText, err := qualifiedStampXML(stamp)
	if err != nil {
		return "", err
	}
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	edits := []xmlpatch.Splice{putStamp(root, stampText)}
	interfaces := interfacesByMAC(root)
	for _, nic := range nics {
		iface := interfaces[strings.ToLower(nic.MAC)]
		if iface == nil {
			return "", fmt.Errorf("the domain has no interface with MAC %s", nic.MAC)
		}
		edits = append(edits, connectNIC(iface, nic)...)
	}
	disks := disksByFile(root)
	for _, file := range files {
		disk := disks[file.From]
		if disk == nil {
			return "", fmt.Errorf("the domain has no disk %s", file.From)
		}
		edits = append(edits, disk.Child("source").UpdateAttr("file", file.To), disk.Put("backingStore", ""))
	}
	return root.Document(edits...), nil
}

func putStamp(root *xmlpatch.Element, stamp string) xmlpatch.Splice {
	if old := findStamp(root); old != nil {
		return old.Replace(stamp)
	}
	if metadata := root.Child("metadata"); metadata != nil {
		return metadata.Append(stamp)
	}
	return root.Append("<metadata>" + stamp + "</metadata>")
}

// connectNIC returns the edits that connect an interface to nic's source.
func connectNIC(iface *xmlpatch.Element, nic hypervisor.NIC) []xmlpatch.Splice {
	tag := `<interface type="` + ifaceType(nic.Kind) + `">`
	if nic.Kind == hypervisor.NetworkMacvtap && (iface.Attr("trustGuestRxFilters") == "yes" || nic.GuestMulticast) {
		tag = `<interface type="direct" trustGuestRxFilters="yes">`
	}
	if source := iface.Child("source"); source != nil {
		return []xmlpatch.Splice{iface.ReplaceTag(tag), source.Replace(sourceTag(nic))}
	}
	return []xmlpatch.Splice{iface.ReplaceTag(tag + sourceTag(nic))}
}
