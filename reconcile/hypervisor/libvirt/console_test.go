package libvirt

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

func TestConsoleEndsWithoutConfirmation(t *testing.T) {
	const procOpenConsole = 201
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		f.handle(procOpenConsole, func(c *fakeClient, call packet) { c.reply(call, nil) })
		f.set(func() { f.streamed = func(*fakeClient, packet) {} })
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		err := h.OpenConsole(ctx, uuid.NewString(), bytes.NewBufferString("typed"), false)
		if err == nil || !strings.Contains(err.Error(), errNoHangUp.Error()) {
			t.Fatalf("got %v, want %v", err, errNoHangUp)
		}
	})
}
