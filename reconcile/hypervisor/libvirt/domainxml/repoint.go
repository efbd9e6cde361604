package domainxml

import (
	"fmt"
	"slices"
	"strings"
)

// Repoint returns a domain's XML with other files for the disks that files lists by device name, and keeps every other
// byte. Such a disk loses its <backingStore>, so that libvirt reads the chain from the file. One that was named by pool
// and volume gets type "file", because another host may not have that pool.
func Repoint(text string, files map[string]string) (string, error) {
	root, err := outline(text)
	if err != nil {
		return "", fmt.Errorf("domain XML: %w", err)
	}
	var edits []edit
	for _, disk := range root.child("devices").all("disk") {
		file, source := files[disk.child("target").attr("dev")], disk.child("source")
		if file == "" || source == nil {
			continue
		}
		var tag strings.Builder
		tag.WriteString(`<source file="` + escape(file) + `"`)
		for _, a := range source.Attr {
			if !slices.Contains([]string{"file", "pool", "volume", "mode"}, a.Name.Local) {
				tag.WriteString(" " + a.Name.Local + `="` + escape(a.Value) + `"`)
			}
		}
		if source.tag == source.whole {
			tag.WriteString("/")
		}
		edits = append(edits, edit{source.tag, tag.String() + ">"})
		if disk.attr("type") != "file" {
			edits = append(edits, disk.set("type", "file"))
		}
		if backing := disk.child("backingStore"); backing != nil {
			edits = append(edits, edit{backing.whole, ""})
		}
	}
	return applyEdits(text, edits), nil
}
