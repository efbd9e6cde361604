package libvirt

import (
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
)

const (
	procLookupName     = 23
	procLookupUUID     = 24
	procFilterDefine   = 180
	procFilterUndefine = 181
	procFiltersListed  = 286
)

// TestRefusedGuestLeavesNoFilter: a host that refuses to define a new guest is rid of the network filters that were
// made for it.
func TestRefusedGuestLeavesNoFilter(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		made, left := 0, 0
		for _, lookup := range []uint32{procLookupUUID, procLookupName} {
			f.handle(lookup, func(c *fakeClient, call packet) {
				c.fail(call, uint32(golibvirt.ErrNoDomain), "no domain")
			})
		}
		f.handle(procDefine, func(c *fakeClient, call packet) {
			c.fail(call, uint32(golibvirt.ErrConfigUnsupported), "no such machine")
		})
		filter := append(xdrString("np-"+guestID+"-525400000001"), make([]byte, 16)...)
		f.handle(procFilterDefine, func(c *fakeClient, call packet) {
			f.set(func() { made++; left++ })
			c.reply(call, filter)
		})
		f.handle(procFiltersListed, func(c *fakeClient, call packet) {
			c.reply(call, append(append(xdrInts(1), filter...), xdrInts(1)...))
		})
		f.handle(procFilterUndefine, func(c *fakeClient, call packet) { f.set(func() { left-- }); c.reply(call, nil) })
		h.platform.Store(&capsxml.Platform{})
		err := h.DefineDomain(t.Context(),
			hypervisor.Definition{UUID: guestID, Name: "g", VirtType: "kvm", VCPUs: 1, MemoryMiB: 64,
				NICs: []hypervisor.NIC{
					{MAC: "52:54:00:00:00:01", Kind: hypervisor.NetworkBridge, Source: "br0",
						Filter: &hypervisor.Filter{}},
				}})
		f.set(func() {
			if err == nil || made != 1 || left != 0 {
				t.Errorf("%d filters were made and %d are left: %v", made, left, err)
			}
		})
	})
}
