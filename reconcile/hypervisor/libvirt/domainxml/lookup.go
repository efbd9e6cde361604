package domainxml

import (
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

func parseDomain(text string) (*xmlpatch.Element, error) {
	root, err := xmlpatch.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("domain XML: %w", err)
	}
	if !root.Is("domain") {
		return nil, errors.New("domain XML: no <domain> element")
	}
	return root, nil
}

// findStamp returns a domain's stamp, or nil. Of several, the last counts, as in Decode.
func findStamp(root *xmlpatch.Element) (stamp *xmlpatch.Element) {
	for _, metadata := range root.All("metadata") {
		for _, e := range metadata.Children() {
			if e.Space == Namespace && e.Local == stampElement {
				stamp = e
			}
		}
	}
	return stamp
}

// interfacesByMAC returns a domain's interfaces by their MAC addresses in lower case.
func interfacesByMAC(root *xmlpatch.Element) map[string]*xmlpatch.Element {
	found := map[string]*xmlpatch.Element{}
	for _, e := range root.Child("devices").All("interface") {
		if mac := e.Child("mac").Attr("address"); mac != "" {
			found[strings.ToLower(mac)] = e
		}
	}
	return found
}

func disksByFile(root *xmlpatch.Element) map[string][]*xmlpatch.Element {
	found := map[string][]*xmlpatch.Element{}
	for _, e := range root.Child("devices").All("disk") {
		if file := SourcePath(e.Child("source")); file != "" {
			found[file] = append(found[file], e)
		}
	}
	return found
}
