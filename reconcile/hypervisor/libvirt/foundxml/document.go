package foundxml

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// pack returns a domain's XML without our stamp and without passwords, compressed. All other bytes are kept.
func pack(root *xmlpatch.Element) []byte {
	var edits []xmlpatch.Splice
	root.Walk(func(e *xmlpatch.Element) bool {
		switch {
		case isOurs(e), e.Is("cookies"): // Cookies log in to the server of a network disk.
			edits = append(edits, e.Replace(""))
		case e.Is("graphics") && e.Attr("passwd") != "":
			edits = append(edits, e.Replace(withoutPassword(e)))
		default:
			return true
		}
		return false
	})
	var packed bytes.Buffer
	out := gzip.NewWriter(&packed)
	_, _ = io.WriteString(out, root.Document(edits...)) // A bytes.Buffer never fails.
	_ = out.Close()
	return packed.Bytes()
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
	root, err := xmlpatch.Parse(text)
	if err != nil {
		return ""
	}
	return digest(root)
}

func isOurs(e *xmlpatch.Element) bool { return e.Space == domainxml.Namespace }

// withoutPassword returns a display that has no password and that only its host can reach. A guest that is defined
// from the document must not show its screen to the whole network.
func withoutPassword(graphics *xmlpatch.Element) string {
	attrs := slices.DeleteFunc(slices.Clone(graphics.Attrs), func(a xmlpatch.Attribute) bool {
		return slices.Contains([]string{"passwd", "passwdValidTo", "connected", "listen", "socket"}, a.Local)
	})
	attrs = append(attrs, xmlpatch.Attribute{Name: xmlpatch.Name{Local: "listen"}, Value: "127.0.0.1"})
	isListen := func(e *xmlpatch.Element) bool { return e.Is("listen") }
	return formatElement("graphics", attrs, slices.DeleteFunc(slices.Clone(graphics.Children()), isListen))
}

// formatElement writes an element that has neither text nor namespaces.
func formatElement(name string, attrs []xmlpatch.Attribute, children []*xmlpatch.Element) string {
	var b strings.Builder
	b.WriteString("<" + name)
	for _, a := range attrs {
		fmt.Fprintf(&b, " %s='%s'", a.Local, html.EscapeString(a.Value))
	}
	b.WriteString(">")
	for _, child := range children {
		b.WriteString(formatElement(child.Local, child.Attrs, child.Children()))
	}
	return b.String() + "</" + name + ">"
}

// digest identifies a definition apart from white space, quotes, prefixes, secrets and our stamp. Records store it,
// so it must never change.
func digest(root *xmlpatch.Element) string {
	sum := sha256.New()
	writeCanonical(sum, root)
	return hex.EncodeToString(sum.Sum(nil))
}

func writeCanonical(w io.Writer, e *xmlpatch.Element) {
	children := slices.DeleteFunc(slices.Clone(e.Children()), isOurs)
	if e.Local == "cookies" || e.Local == "metadata" && len(children) == 0 {
		return // libvirt adds <metadata> for the stamp.
	}
	fmt.Fprintf(w, "(%q %q %q", e.Space, e.Local, strings.Fields(e.Text()))
	for _, a := range e.Attrs {
		if a.Space != "xmlns" && a.Local != "xmlns" && a.Local != "passwd" {
			fmt.Fprintf(w, " %q=%q", a.Local, a.Value)
		}
	}
	for _, child := range children {
		writeCanonical(w, child)
	}
	fmt.Fprint(w, ")")
}
