package domainxml

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// DropGeneratedLabels returns a running domain's XML without the SELinux or AppArmor labels that libvirt added when it
// started the domain. A migration's destination generates its own in any case, but refuses a label of a security model
// that it lacks. If somebody has written a label into the persistent XML, all labels of that model stay.
func DropGeneratedLabels(live, persistent string) (string, error) {
	if !strings.Contains(live, "<seclabel") {
		return live, nil
	}
	labels, liveErr := scanLabels(live)
	written, err := scanLabels(persistent)
	if err = errors.Join(liveErr, err); err != nil {
		return "", fmt.Errorf("domain XML: %w", err)
	}
	var edits []edit
	for _, label := range labels {
		sameModel := func(w securityLabel) bool { return w.model == label.model || w.model == "" }
		if label.mayBeGenerated && !slices.ContainsFunc(written, sameModel) {
			edits = append(edits, edit{label.span, ""})
		}
	}
	return applyEdits(live, edits), nil
}

// securityLabel is a <seclabel> of a domain or of one of its devices.
type securityLabel struct {
	span
	model          string
	mayBeGenerated bool
}

func scanLabels(text string) (labels []securityLabel, _ error) {
	dec := xml.NewDecoder(strings.NewReader(text))
	for {
		start := dec.InputOffset()
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return labels, nil
		}
		if err != nil {
			return nil, err
		}
		tag, ok := token.(xml.StartElement)
		if !ok || tag.Name != (xml.Name{Local: "seclabel"}) {
			continue
		}
		if err := dec.Skip(); err != nil {
			return nil, err
		}
		// libvirt notes with labelskip that a disk is on a file system without labels, such as NFS.
		model, kind := attribute(tag, "model"), attribute(tag, "type")
		generated := kind == "dynamic" || kind == "none" || attribute(tag, "labelskip") == "yes"
		labels = append(labels, securityLabel{
			span{start, dec.InputOffset()}, model, generated && (model == "selinux" || model == "apparmor"),
		})
	}
}
