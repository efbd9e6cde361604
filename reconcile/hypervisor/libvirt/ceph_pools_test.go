package libvirt

import (
	"errors"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// No QEMU confirms an absence here, as when the image's placement group is down.
func TestCephListingDoubtsASlowScan(t *testing.T) {
	const refresh, countVolumes, listVolumes = 83, 91, 92
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		list := func(names ...string) {
			payload := xdrInts(uint32(len(names)))
			for _, name := range names {
				payload = append(payload, xdrString(name)...)
			}
			f.handle(countVolumes, func(c *fakeClient, call packet) { c.reply(call, payload[:4]) })
			f.handle(listVolumes, func(c *fakeClient, call packet) { c.reply(call, payload) })
		}
		list("a", "b")
		for _, scan := range []struct {
			what    string
			takes   time.Duration
			finds   []string
			doubted bool
		}{
			{"loses an image", time.Minute, []string{"a"}, true},
			{"misses it again", time.Minute, []string{"a"}, true},
			{"is slow but complete", time.Minute, []string{"a", "b", "c"}, false},
			{"is too quick for a timeout", time.Second, []string{"c"}, false},
			{"lacks only what was gone before", time.Minute, []string{"c"}, false},
		} {
			f.handle(refresh, func(c *fakeClient, call packet) {
				time.Sleep(scan.takes) // virtual
				list(scan.finds...)
				c.reply(call, nil)
			})
			names, err := cephView{cephPool: h.cephPool("rbd:vms")}.scanNames(t.Context())
			if errors.As(err, new(*hypervisor.PoolError)) != scan.doubted || !scan.doubted && len(names) != len(scan.finds) {
				t.Errorf("a scan that %s: %v, %v", scan.what, names, err)
			}
		}
	})
}
