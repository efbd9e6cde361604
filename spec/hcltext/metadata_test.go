package hcltext_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

func TestThePasswordIsNeverWritten(t *testing.T) {
	plain := func(text string) *spec.Instance {
		return &spec.Instance{Address: "instance.a", Metadata: map[string]string{spec.AdminPassKey: text}}
	}
	sealed := func(hmac string) *spec.Instance {
		return &spec.Instance{Address: "instance.a", AdminPass: spec.Secret{HMAC: []byte(hmac)}}
	}
	for _, c := range []struct {
		old, now *spec.Instance
		want     string
	}{
		{plain("hunter1"), plain("hunter2"), "(sensitive), changed"},
		{sealed("1"), sealed("2"), "(sensitive), changed"},
		{plain("hunter1"), sealed("1"), "(sensitive), sealed"},
	} {
		want := []hcltext.Edit{{Name: "metadata.admin_pass", Old: "(sensitive)", New: c.want}}
		if got := hcltext.Diff(c.old, c.now); !slices.Equal(got, want) || hcltext.Diff(c.old, c.old) != nil {
			t.Errorf("got %v, want %v", got, want)
		}
		var text string
		hcltext.Write(&spec.Spec{Instances: []spec.Instance{*c.old}}, "", func(line string) { text += line })
		if !strings.Contains(text, `{ "admin_pass" = "(sensitive)" }`) {
			t.Errorf("written as %s", text)
		}
	}
}
