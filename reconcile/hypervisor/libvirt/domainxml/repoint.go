package domainxml

import "github.com/novaplan/novaplan/internal/xmlpatch"

// Repoint returns a domain's XML with other files for the disks that files lists by device name, and keeps every other
// byte. Such a disk loses its <backingStore>, so that libvirt reads the chain from the file. One that was named by pool
// and volume gets type "file", because another host may not have that pool.
func Repoint(text string, files map[string]string) (string, error) {
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for _, disk := range root.Child("devices").All("disk") {
		file, source := files[disk.Child("target").Attr("dev")], disk.Child("source")
		if file == "" || source == nil {
			continue
		}
		edits = append(edits, source.ReplaceAttrs([]string{"file", "pool", "volume", "mode"}, "file", file),
			disk.Put("backingStore", ""))
		if disk.Attr("type") != "file" {
			edits = append(edits, disk.UpdateAttr("type", "file"))
		}
	}
	return root.Document(edits...), nil
}
