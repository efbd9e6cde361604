package libvirt

import (
	"context"
	"errors"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const procXMLDesc, procFreeze, procThaw = 14, 335, 336

// fakeAgent is a guest agent behind libvirt, which passes it one command at a time and drops those that have waited
// 30 s. The mutex of the fake libvirtd guards frozen.
type fakeAgent struct {
	frozen bool
	busy   chan struct{}
}

func newFakeAgent(f *fakeLibvirtd, freezeTakes time.Duration) *fakeAgent {
	a := &fakeAgent{busy: make(chan struct{}, 1)}
	f.handle(procFreeze, func(c *fakeClient, call packet) {
		a.busy <- struct{}{}
		time.Sleep(freezeTakes)
		f.set(func() { a.frozen = true })
		<-a.busy
		c.reply(call, xdrInts(1))
	})
	f.handle(procThaw, func(c *fakeClient, call packet) {
		select {
		case a.busy <- struct{}{}:
		case <-time.After(30 * time.Second):
			c.fail(call, uint32(golibvirt.ErrOperationTimeout), "cannot acquire state change lock")
			return
		}
		var thawed uint32
		f.set(func() {
			if a.frozen {
				a.frozen, thawed = false, 1
			}
		})
		<-a.busy
		c.reply(call, xdrInts(thawed))
	})
	return a
}

func (a *fakeAgent) isFrozen(f *fakeLibvirtd) (frozen bool) {
	f.set(func() { frozen = a.frozen })
	return frozen
}

func TestSlowFreezeIsThawed(t *testing.T) {
	for takes, want := range map[time.Duration]bool{0: true, 55 * time.Second: true, 8 * time.Minute: false} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			agent, during := newFakeAgent(f, takes), !want
			quiesced, err := h.whileQuiesced(t.Context(), golibvirt.Domain{}, func() error {
				during = agent.isFrozen(f)
				return nil
			})
			time.Sleep(takes) // virtual: a freeze that was left behind takes effect
			if err != nil || quiesced != want || during != want || agent.isFrozen(f) {
				t.Errorf("a freeze of %s: quiesced %v, frozen for the copy %v and afterwards %v: %v",
					takes, quiesced, during, agent.isFrozen(f), err)
			}
		})
	}
}

func TestThawSurvivesCancelAndLostConnection(t *testing.T) {
	for _, how := range []string{"cancel", "hang up"} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			agent := newFakeAgent(f, 0)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			_, err := h.whileQuiesced(ctx, golibvirt.Domain{}, func() error {
				if how == "cancel" {
					cancel()
					return nil
				}
				f.set(func() { f.refuse = errRefusedByTest })
				f.hangUp()
				time.AfterFunc(2*time.Minute, func() { f.set(func() { f.refuse = nil }) })
				return nil
			})
			if err != nil || agent.isFrozen(f) {
				t.Errorf("after %s it is frozen: %v, %v", how, agent.isFrozen(f), err)
			}
		})
	}
}

func TestEarlyThawIsNotQuiesced(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		newFakeAgent(f, 0)
		quiesced, err := h.whileQuiesced(t.Context(), golibvirt.Domain{}, func() error {
			return h.thawIfFrozen(t.Context(), golibvirt.Domain{}) // as a deposed leader does
		})
		if quiesced || err != nil {
			t.Errorf("quiesced %v: %v", quiesced, err)
		}
	})
}

func TestFreezeThatWindowsHasEndedIsNotQuiesced(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		newFakeAgent(f, 0)
		f.handle(procThaw, func(c *fakeClient, call packet) {
			c.fail(call, uint32(golibvirt.ErrInternalError), "internal error: unable to execute QEMU agent command "+
				"'guest-fsfreeze-thaw': couldn't hold writes: fsfreeze is limited up to 10 seconds")
		})
		if quiesced, err := h.whileQuiesced(t.Context(), golibvirt.Domain{}, func() error { return nil }); quiesced || err != nil {
			t.Errorf("quiesced %v: %v", quiesced, err)
		}
	})
}

// EndCopy must not succeed while the freeze of a dead controller is still under way.
func TestEndCopyWaitsForAFreeze(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		newFakeAgent(f, 0).busy <- struct{}{}
		if err := h.EndCopy(t.Context(), "6b1f0a3c-7f10-4a55-9f91-11100d62a307"); !errors.Is(err, hypervisor.ErrUnknown) {
			t.Errorf("got %v", err)
		}
	})
}

func TestSilentAgentHoldsNoCopyUp(t *testing.T) {
	for state, want := range map[string]int{"disconnected": 1, "connected": silentAgentTries} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			silent := func(c *fakeClient, call packet) { c.fail(call, uint32(golibvirt.ErrAgentUnresponsive), "no") }
			thaws := 0
			f.handle(procFreeze, silent)
			f.handle(procThaw, func(c *fakeClient, call packet) {
				f.set(func() { thaws++ })
				silent(c, call)
			})
			f.handle(procXMLDesc, func(c *fakeClient, call packet) {
				c.reply(call, xdrString(`<domain><devices><channel><target name="org.qemu.guest_agent.0" state="`+
					state+`"/></channel></devices></domain>`))
			})
			quiesced, err := h.whileQuiesced(t.Context(), golibvirt.Domain{}, func() error { return nil })
			if quiesced || err != nil || thaws != want {
				t.Errorf("%s: quiesced %v after %d thaws: %v", state, quiesced, thaws, err)
			}
		})
	}
}
