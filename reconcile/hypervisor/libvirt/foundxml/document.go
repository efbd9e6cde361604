package foundxml

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// pack returns a domain's XML without our stamp and without passwords, compressed. All other bytes are kept.
func pack(text string) ([]byte, error) {
	var packed bytes.Buffer
	out := gzip.NewWriter(&packed)
	dec := xml.NewDecoder(strings.NewReader(text))
	for {
		from := dec.InputOffset()
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			err = out.Close()
			return packed.Bytes(), err
		}
		if err != nil {
			return nil, err
		}
		piece := text[from:dec.InputOffset()]
		if start, ok := token.(xml.StartElement); ok && isPrivate(start) {
			var e element
			if err := dec.DecodeElement(&e, &start); err != nil {
				return nil, err
			}
			piece = ""
			if start.Name.Local == "graphics" {
				piece = withoutPassword(e).String()
			}
		}
		_, _ = io.WriteString(out, piece) // A bytes.Buffer never fails.
	}
}

// maxDocument is the size of the largest definition. libvirt's protocol carries no longer text.
const maxDocument = 4 << 20

// Unpack returns the XML in a Found.Document.
func Unpack(document []byte) (string, error) {
	in, err := gzip.NewReader(bytes.NewReader(document))
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(in, maxDocument+1))
	if len(text) > maxDocument {
		return "", fmt.Errorf("it has more than %d bytes", maxDocument)
	}
	return string(text), err
}

// Digest returns the Found.Digest of a domain's XML, or "" if that is malformed.
func Digest(text string) string {
	var root element
	if xml.Unmarshal([]byte(text), &root) != nil {
		return ""
	}
	return digest(root)
}

// isPrivate reports whether an element is ours or holds a secret. Cookies log in to the server of a network disk.
func isPrivate(start xml.StartElement) bool {
	return start.Name.Space == domainxml.Namespace || start.Name == xml.Name{Local: "cookies"} ||
		start.Name == xml.Name{Local: "graphics"} && element{Attrs: start.Attr}.attr("passwd") != ""
}

// withoutPassword returns a display that has no password and that only its host can reach. A guest that is defined
// from the document must not show its screen to the whole network.
func withoutPassword(graphics element) element {
	graphics.Attrs = slices.DeleteFunc(graphics.Attrs, func(a xml.Attr) bool {
		return slices.Contains([]string{"passwd", "passwdValidTo", "connected", "listen", "socket"}, a.Name.Local)
	})
	graphics.Attrs = append(graphics.Attrs, xml.Attr{Name: xml.Name{Local: "listen"}, Value: "127.0.0.1"})
	graphics.Children = slices.DeleteFunc(graphics.Children, func(e element) bool {
		return e.XMLName.Local == "listen"
	})
	return graphics
}

// String writes an element that has neither text nor namespaces.
func (e element) String() string {
	var b strings.Builder
	b.WriteString("<" + e.XMLName.Local)
	for _, a := range e.Attrs {
		fmt.Fprintf(&b, " %s='%s'", a.Name.Local, html.EscapeString(a.Value))
	}
	b.WriteString(">")
	for _, child := range e.Children {
		b.WriteString(child.String())
	}
	return b.String() + "</" + e.XMLName.Local + ">"
}

// digest identifies a definition apart from white space, quotes, prefixes, secrets and our stamp.
func digest(root element) string {
	sum := sha256.New()
	writeCanonical(sum, root)
	return hex.EncodeToString(sum.Sum(nil))
}

func writeCanonical(w io.Writer, e element) {
	isOurs := func(e element) bool { return e.XMLName.Space == domainxml.Namespace }
	children := slices.DeleteFunc(slices.Clone(e.Children), isOurs)
	if e.XMLName.Local == "cookies" || e.XMLName.Local == "metadata" && len(children) == 0 {
		return // libvirt adds <metadata> for the stamp.
	}
	fmt.Fprintf(w, "(%q %q %q", e.XMLName.Space, e.XMLName.Local, strings.Fields(e.Text))
	for _, a := range e.Attrs {
		if a.Name.Space != "xmlns" && a.Name.Local != "xmlns" && a.Name.Local != "passwd" {
			fmt.Fprintf(w, " %q=%q", a.Name.Local, a.Value)
		}
	}
	for _, child := range children {
		writeCanonical(w, child)
	}
	fmt.Fprint(w, ")")
}
