package domainxml

import (
	"encoding/xml"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const (
	// Namespace is the XML namespace of the stamp in a domain's metadata.
	Namespace = "https://novaplan.dev/xmlns/domain/1"
	// Prefix is the namespace prefix of the stamp.
	Prefix = "np"

	stampElement = "stamp"
	// MaxRecord is the size limit of Stamp.Record in bytes.
	MaxRecord = 16 << 10
)

// StampXML returns the stamp as an element without a namespace, as DomainSetMetadata requires.
//
// All values are attributes, which keep their line breaks. libvirt re-indents text nodes each time it writes the
// document, which would alter a multi-line Stamp.Record.
func StampXML(stamp hypervisor.Stamp) (string, error) {
	return stampWithTag(stamp, stampElement, "")
}

// qualifiedStampXML returns the stamp with its namespace, as it appears inside <metadata>.
func qualifiedStampXML(stamp hypervisor.Stamp) (string, error) {
	return stampWithTag(stamp, Prefix+":"+stampElement, ` xmlns:`+Prefix+`="`+Namespace+`"`)
}

func stampWithTag(stamp hypervisor.Stamp, tag, namespace string) (string, error) {
	if len(stamp.Record) > MaxRecord {
		return "", fmt.Errorf("stamp of %s: record of %d bytes exceeds %d", stamp.Address, len(stamp.Record), MaxRecord)
	}
	var out strings.Builder
	out.WriteString("<" + tag + namespace)
	for _, attr := range stampAttributes(&stamp) {
		value := *attr.value
		if value == "" {
			continue
		}
		if err := checkText(value); err != nil {
			return "", fmt.Errorf("stamp of %s: %s: %w", stamp.Address, attr.name, err)
		}
		out.WriteString(" " + attr.name + `="` + escape(value) + `"`)
	}
	if stamp.Adopted {
		out.WriteString(` adopted="yes"`)
	}
	out.WriteString(` generation="` + strconv.FormatUint(stamp.Generation, 10) + `"/>`)
	return out.String(), nil
}

type stampAttribute struct {
	name  string
	value *string
}

// stampAttributes is the one list of the stamp's text attributes, for writing and reading.
func stampAttributes(stamp *hypervisor.Stamp) []stampAttribute {
	return []stampAttribute{
		{"cluster", &stamp.Cluster},
		{"fleet", &stamp.Fleet},
		{"stack", &stamp.Stack},
		{"address", &stamp.Address},
		{"instance", &stamp.Instance},
		{"request", &stamp.Request},
		{"record", &stamp.Record},
	}
}

func stampFromAttributes(attrs []xml.Attr) (hypervisor.Stamp, error) {
	var stamp hypervisor.Stamp
	for _, attr := range attrs {
		if attr.Name.Local == "generation" {
			generation, err := strconv.ParseUint(attr.Value, 10, 64)
			if err != nil {
				return hypervisor.Stamp{}, fmt.Errorf("stamp: generation %q is not a number", attr.Value)
			}
			stamp.Generation = generation
		}
		stamp.Adopted = stamp.Adopted || attr.Name.Local == "adopted" && attr.Value == "yes"
		for _, known := range stampAttributes(&stamp) {
			if attr.Name.Space == "" && attr.Name.Local == known.name {
				*known.value = attr.Value
			}
		}
	}
	return stamp, nil
}

// checkText refuses text that XML 1.0 can't represent and that wouldn't survive a round trip.
func checkText(text string) error {
	if !utf8.ValidString(text) {
		return fmt.Errorf("%q is not valid UTF-8", text)
	}
	for _, r := range text {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF {
			return fmt.Errorf("%q contains the character %U, which XML can't hold", text, r)
		}
	}
	return nil
}

func escape(text string) string { return xmlpatch.Escape(text) }

// WithoutStamp returns a domain's XML without the stamp, and whether it had one.
func WithoutStamp(text string) (string, bool) {
	root, _ := parseDomain(text) // Malformed XML has no stamp.
	if stamp := findStamp(root); stamp != nil {
		return root.Document(stamp.Replace("")), true
	}
	return text, false
}

// IsAdopted reports whether a domain's XML has the stamp of an adopted guest.
func IsAdopted(text string) bool {
	if !strings.Contains(text, "adopted") { // The attribute is missing, so the XML needn't be parsed.
		return false
	}
	decoded, _ := Decode(text)
	return decoded.Stamp != nil && decoded.Stamp.Adopted
}
