package conformance

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testTPM checks that a TPM's state is replaced only as it was read, and not under a running guest. It needs no swtpm.
func testTPM(t *testing.T, s *suite) {
	ctx, def := t.Context(), s.newDefinition(t)
	swap := func(old, next string) error { return s.a.SwapTPM(ctx, def.UUID, "2.0", []byte(old), []byte(next)) }
	has := func(version, want string) {
		t.Helper()
		if got, err := s.a.ReadTPM(ctx, def.UUID, version); err != nil || string(got) != want {
			t.Fatalf("the TPM %s has %q, want %q: %v", version, got, want, err)
		}
	}
	has("2.0", "")
	must(t, swap("", "a long state"))
	must(t, swap("a long state", "short"))
	wantErr(t, "replace another state", swap("", "late"), hypervisor.ErrState)
	must(t, s.a.DefineDomain(ctx, def))
	must(t, s.a.StartDomain(ctx, def.UUID))
	wantErr(t, "replace that of a running guest", swap("short", "late"), hypervisor.ErrState)
	must(t, s.a.DestroyDomain(ctx, def.UUID))
	has("2.0", "short")
	has("1.2", "")
	must(t, swap("short", ""))
	has("2.0", "")
}
