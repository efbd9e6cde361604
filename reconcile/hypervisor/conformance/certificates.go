package conformance

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func testCredentials(t *testing.T, s *suite) {
	ctx := t.Context()
	want := func(want hypervisor.Credentials) {
		t.Helper()
		if got, err := s.a.ReadCredentials(ctx); err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	must(t, s.a.DeleteCredentials(ctx))
	want(hypervisor.Credentials{})
	for _, c := range []hypervisor.Credentials{
		{Authority: "the authority\n", Certificate: "a certificate\nof two lines\n", Key: "a key\n"},
		{Authority: "the authority\n", Certificate: "shorter\n", Key: "a key\n"},
	} {
		must(t, s.a.WriteCredentials(ctx, c))
		want(c)
	}
	must(t, s.a.DeleteCredentials(ctx))
	want(hypervisor.Credentials{})
}
