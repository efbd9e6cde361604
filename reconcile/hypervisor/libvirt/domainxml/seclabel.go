package domainxml

import (
	"cmp"
	"errors"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// DropGeneratedLabels returns a running domain's XML without the SELinux or AppArmor labels that libvirt added when it
// started the domain. A migration's destination generates its own in any case, but refuses a label of a security model
// that it lacks. If somebody has written a label into the persistent XML, all labels of that model stay.
func DropGeneratedLabels(live, persistent string) (string, error) {
	if !strings.Contains(live, "<seclabel") {
		return live, nil
	}
	root, liveErr := parseDomain(live)
	stored, err := parseDomain(cmp.Or(persistent, "<domain/>"))
	if err = errors.Join(liveErr, err); err != nil {
		return "", err
	}
	written := map[string]bool{} // by model
	for _, label := range findLabels(stored) {
		written[label.Attr("model")] = true
	}
	var edits []xmlpatch.Splice
	for _, label := range findLabels(root) {
		if mayBeGenerated(label) && !written[label.Attr("model")] && !written[""] {
			edits = append(edits, label.Replace(""))
		}
	}
	return root.Document(edits...), nil
}

// findLabels returns the <seclabel> elements of a domain and its devices.
func findLabels(root *xmlpatch.Element) (labels []*xmlpatch.Element) {
	root.Walk(func(e *xmlpatch.Element) bool {
		if e.Is("seclabel") {
			labels = append(labels, e)
		}
		return !e.Is("seclabel")
	})
	return labels
}

func mayBeGenerated(label *xmlpatch.Element) bool {
	// libvirt notes with labelskip that a disk is on a file system without labels, such as NFS.
	model, kind := label.Attr("model"), label.Attr("type")
	return (model == "selinux" || model == "apparmor") &&
		(kind == "dynamic" || kind == "none" || label.Attr("labelskip") == "yes")
}
