package convert

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestRouteSettingsAreChecked(t *testing.T) {
	for _, c := range []struct {
		address string
		tls     spec.NativeTLS
		valid   bool
	}{{"fd00::1", "", true}, {"", spec.TLSNever, true}, {"kvm1:22", "", false}, {"", "true", false}} {
		sent, err := EncodeSpec(&spec.Spec{
			Hosts:     []spec.Host{{Address: "host.a", InboundAddress: c.address}},
			Migration: spec.Migration{NativeTLS: c.tls},
		})
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeSpec(sent)
		if (err == nil) != c.valid {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}
