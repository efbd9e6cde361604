package domainxml

import "github.com/novaplan/novaplan/internal/xmlpatch"

// KeepTPM returns a domain's XML with the state of its emulated TPMs marked to outlive the definition.
func KeepTPM(text string) (string, error) {
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for _, tpm := range root.Child("devices").All("tpm") {
		if backend := tpm.Child("backend"); backend.Attr("type") == "emulator" {
			edits = append(edits, backend.ReplaceAttrs([]string{"persistent_state"}, "persistent_state", "yes"))
		}
	}
	return root.Document(edits...), nil
}
