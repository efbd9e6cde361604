package conformance

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// spiceLink is the message with which a SPICE client opens the main channel.
const spiceLink = "REDQ\x02\x00\x00\x00\x02\x00\x00\x00\x12\x00\x00\x00" +
	"\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x12\x00\x00\x00"

// connectViewer opens a display and checks that the server of that protocol answers. It returns the viewer's end.
func connectViewer(t *testing.T, host hypervisor.Host, id string, protocol hypervisor.DisplayProtocol) net.Conn {
	t.Helper()
	viewer, server := net.Pipe()
	t.Cleanup(func() { viewer.Close() })
	must(t, viewer.SetDeadline(time.Now().Add(waitTimeout)))
	done := make(chan error, 1)
	go func() {
		done <- host.OpenDisplay(t.Context(), id, protocol, server)
		server.Close()
	}()
	want := "RFB "
	if protocol == hypervisor.SPICE {
		want = "REDQ"
		_, _ = io.WriteString(viewer, spiceLink) // A failure shows in the read below.
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(viewer, got); err != nil || string(got) != want {
		viewer.Close()
		t.Fatalf("%s answers %q, want %q: %v, %v", protocol, got, want, err, <-done)
	}
	return viewer
}

func testDisplays(t *testing.T, s *suite) {
	ctx := t.Context()
	a, b := s.a, s.b
	if s.DisplayHosts != nil {
		targets := s.DisplayHosts()
		a, b = s.open(t, targets[0]), s.open(t, targets[1])
	}
	def := s.startGuest(t)
	def.SPICE = true
	must(t, a.DefineDomain(ctx, def))
	if s.wantPower(t, a, def.UUID, hypervisor.PowerRunning).SPICE {
		t.Error("a running guest has SPICE before its next start")
	}
	wantErr(t, "SPICE before the next start", a.OpenDisplay(ctx, def.UUID, hypervisor.SPICE, newTerminal()),
		hypervisor.ErrState)
	must(t, a.DestroyDomain(ctx, def.UUID))
	wantErr(t, "SPICE of a stopped guest", a.OpenDisplay(ctx, def.UUID, hypervisor.SPICE, newTerminal()),
		hypervisor.ErrState)
	must(t, a.StartDomain(ctx, def.UUID))

	viewers := []net.Conn{
		connectViewer(t, a, def.UUID, hypervisor.VNC),
		connectViewer(t, a, def.UUID, hypervisor.SPICE),
		connectViewer(t, a, def.UUID, hypervisor.SPICE),
	}
	must(t, s.a.Migrate(ctx, def.UUID, s.migrateRequest(t, def), nil))
	for i, viewer := range viewers {
		if _, err := io.Copy(io.Discard, viewer); err != nil {
			t.Errorf("connection %d isn't closed after the guest left: %v", i, err)
		}
	}
	if !s.wantPower(t, b, def.UUID, hypervisor.PowerRunning).SPICE {
		t.Error("the guest lost SPICE in the migration")
	}
	connectViewer(t, b, def.UUID, hypervisor.SPICE)
}
