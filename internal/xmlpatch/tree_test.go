package xmlpatch

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

func TestParseRefuses(t *testing.T) {
	deep := strings.Repeat("<a>", maxNesting) + strings.Repeat("</a>", maxNesting)
	for _, text := range []string{"", "<a>", "<a/><a/>", "<a/></a>", "<p:a></q:a>", deep} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

func TestSplices(t *testing.T) {
	root, err := Parse(`<!--x--><a xmlns:p='u'><p:b/><b p:k='1' k='2'/><c/><d>old</d></a>`)
	if err != nil {
		t.Fatal(err)
	}
	got := root.Document(root.Put("e", "<e/>"), root.Append("<f/>"), root.Child("d").SetText("<"), root.Put("c", ""),
		root.Child("b").UpdateAttr("k", "&"), root.Child("*:b").Append("<g/>"))
	if want := `<!--x--><a xmlns:p='u'><p:b><g/></p:b><b p:k="1" k="&amp;"/><d>&lt;</d><e/><f/></a>`; got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

// Stored digests of domains cover namespaces as encoding/xml resolves them.
func FuzzNamespaces(f *testing.F) {
	f.Add(`<a p:k='1' xmlns:p='u' xmlns='v' k='2'><p:b xmlns:p='w'/><p:b xml:lang='x'/><c xmlns=''><q:d/></c><e/></a>`)
	f.Add(`<a xmlns='u' xmlns:xmlns='v'><xmlns/><xmlns:b/></a>`)
	f.Fuzz(func(t *testing.T, text string) {
		top, err := parseStrictly(text)
		if err != nil {
			return
		}
		var got, want []xml.Name
		top.Walk(func(e *Element) bool {
			got = append(got, xml.Name{Space: e.Space, Local: e.Local})
			for _, a := range e.Attrs {
				got = append(got, xml.Name{Space: a.Space, Local: a.Local})
			}
			return true
		})
		dec := xml.NewDecoder(strings.NewReader(text))
		for token, err := dec.Token(); err == nil; token, err = dec.Token() {
			if tag, ok := token.(xml.StartElement); ok {
				want = append(want, tag.Name)
				for _, a := range tag.Attr {
					want = append(want, a.Name)
				}
			}
		}
		if !slices.Equal(got[1:], want) {
			t.Errorf("%q has the names %q, want %q", text, got[1:], want)
		}
	})
}
