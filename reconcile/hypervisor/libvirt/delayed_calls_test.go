package libvirt

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const (
	procXML          = 14
	procAutostart    = 15
	procResume       = 28
	procSuspend      = 34
	procPersistent   = 151
	procAttach       = 160
	procManagedSave  = 183
	procMaxSpeed     = 207
	procState        = 212
	guestID          = "6f1d0e57-5f5c-4d0c-9c0e-0b7d2a1c9a11"
	memoryOfNewGuest = 1024 // MiB
)

// guest is one that runs in the tests' libvirtd, made for more memory than it has.
type guest struct {
	paused bool // by somebody, not by its migration
	memory int
}

func runGuest(f *fakeLibvirtd) *guest {
	g := &guest{memory: memoryOfNewGuest}
	f.handle(procXML, func(c *fakeClient, call packet) {
		f.set(func() {
			c.reply(call,
				xdrString(
					fmt.Sprintf(
						`<domain type="kvm"><name>g</name><uuid>%s</uuid>`+
							`<maxMemory slots="16" unit="MiB">8192</maxMemory>`+
							`<memory unit="MiB">%d</memory><vcpu>1</vcpu></domain>`, guestID, g.memory)))
		})
	})
	f.handle(procState, func(c *fakeClient, call packet) {
		f.set(func() {
			state, reason := uint32(golibvirt.DomainRunning), uint32(golibvirt.DomainRunningBooted)
			if g.paused {
				state, reason = uint32(golibvirt.DomainPaused), uint32(golibvirt.DomainPausedUser)
			}
			c.reply(call, xdrInts(state, reason))
		})
	})
	for _, flag := range []uint32{procPersistent, procManagedSave, procAutostart} {
		f.handle(flag, func(c *fakeClient, call packet) { c.reply(call, xdrInts(0)) })
	}
	f.handle(procJobStats, func(c *fakeClient, call packet) {
		c.reply(call, xdrInts(uint32(golibvirt.DomainJobNone), 0))
	})
	return g
}

// TestLateMemoryComesOnce: libvirtd takes up a first piece of memory only after a second one was asked for, because the
// first had no answer.
func TestLateMemoryComesOnce(t *testing.T) {
	bubble(t, Options{CallTimeout: 5 * time.Second}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		g := runGuest(f)
		aliases, late := map[string]bool{}, true
		plug := func(call packet) bool {
			alias := regexp.MustCompile(`<alias name="ua-[^"]*"`).FindString(string(call.payload))
			if alias != "" && aliases[alias] {
				return false
			}
			aliases[alias] = true
			mib, _ := strconv.Atoi(string(regexp.MustCompile(`<size unit="MiB">(\d+)<`).FindSubmatch(call.payload)[1]))
			g.memory += mib
			return true
		}
		var first packet
		f.handle(procAttach, func(c *fakeClient, call packet) {
			f.set(func() {
				if late {
					late, first = false, call
					return
				}
				plug(first)
				if !plug(call) {
					c.fail(call, uint32(golibvirt.ErrXMLError), "non unique alias detected")
					return
				}
				c.reply(call, nil)
			})
		})
		if err := h.GrowDomain(t.Context(), guestID, 1, 2*memoryOfNewGuest); err == nil {
			t.Error("no answer is taken for a success")
		}
		if err := h.GrowDomain(t.Context(), guestID, 1, 2*memoryOfNewGuest); err != nil {
			t.Errorf("it has what it was to get, and yet: %v", err)
		}
		f.set(func() {
			if g.memory != 2*memoryOfNewGuest {
				t.Errorf("the guest has %d MiB in the end, not %d", g.memory, 2*memoryOfNewGuest)
			}
		})
	})
}

// TestHurriedInTheMomentItFails: a migration fails just before its guest is paused for it. The guest runs on.
func TestHurriedInTheMomentItFails(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		g := runGuest(f)
		pauses := 0
		f.handle(procJobStats, func(c *fakeClient, call packet) {
			payload := append(xdrInts(uint32(golibvirt.DomainJobUnbounded), 2),
				xdrString(golibvirt.DomainJobOperationStr)...)
			payload = append(payload, xdrInts(1, uint32(golibvirt.DomainJobOperationStrMigrationOut))...)
			payload = append(payload, xdrString(golibvirt.DomainJobMemoryTotal)...)
			c.reply(call, append(payload, xdrInts(4, 0, memoryOfNewGuest<<20)...))
		})
		f.handle(procMaxSpeed, func(c *fakeClient, call packet) { c.reply(call, nil) })
		f.handle(procSuspend, func(c *fakeClient, call packet) {
			f.set(func() { g.paused = true; pauses++ })
			c.reply(call, nil)
		})
		f.handle(procResume, func(c *fakeClient, call packet) {
			f.set(func() { g.paused = false })
			c.reply(call, nil)
		})
		err := h.HurryMigration(t.Context(), guestID, hypervisor.HurryPause)
		f.set(func() {
			if err != nil || pauses != 1 || g.paused {
				t.Errorf("paused %d times, and still: %t (%v)", pauses, g.paused, err)
			}
		})
	})
}
