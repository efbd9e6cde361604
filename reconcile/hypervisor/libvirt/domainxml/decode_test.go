package domainxml_test

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func FuzzDecodeDump(f *testing.F) {
	for _, pattern := range []string{"testdata/*.xml", "testdata/*/*.xml"} {
		files, _ := filepath.Glob(pattern) // The pattern is valid.
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(string(text))
		}
	}
	f.Add(`<domain><name>a<!-- b -->&amp;<c>d</c><![CDATA[e]]></name><metadata xmlns:p="other"><p:probe/>` +
		`<stamp xmlns="` + domainxml.Namespace + `" p:fleet="f" cluster="c" adopted="yes"/></metadata></domain>`)
	f.Fuzz(func(t *testing.T, text string) {
		got, _, err := domainxml.DecodeDump(text)
		if err != nil {
			return
		}
		if want, err := domainxml.Decode(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, but Decode returns %+v, %v", got, want, err)
		}
		if want := got.Stamp != nil && got.Stamp.Adopted; domainxml.IsAdopted(text) != want {
			t.Errorf("IsAdopted isn't %t", want)
		}
	})
}
