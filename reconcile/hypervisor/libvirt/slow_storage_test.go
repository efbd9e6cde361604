package libvirt

import (
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
)

func TestCopyOutlastsASlowFlush(t *testing.T) {
	for name, c := range map[string]struct {
		flush, lockWait time.Duration
		fails           bool
	}{
		"libvirt holds the lock": {flush: 5 * time.Minute, lockWait: 30 * time.Second},
		"QEMU doesn't answer":    {flush: 5 * time.Minute, lockWait: 5 * time.Minute},
		"it never ends":          {flush: 24 * time.Hour, lockWait: 30 * time.Second, fails: true},
	} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			flushed := time.Now().Add(c.flush)
			f.handle(procJobStats, func(client *fakeClient, call packet) {
				if time.Sleep(c.lockWait); time.Now().Before(flushed) { // virtual
					client.fail(call, uint32(golibvirt.ErrOperationTimeout), "cannot acquire state change lock")
					return
				}
				client.reply(call, xdrInts(uint32(golibvirt.DomainJobNone), 0))
			})
			err := h.awaitCopy(t.Context(), func(rpc *golibvirt.Libvirt) (bool, error) {
				_, err := readJobStats(rpc, golibvirt.Domain{})
				return err == nil, err
			})
			if (err != nil) != c.fails {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
