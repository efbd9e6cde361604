package libvirt

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestMisleadingComplaintsOfAgentsAreLeftOut(t *testing.T) {
	for words, want := range map[string]error{
		"failed to lookup user 'rooot': Success":                   hypervisor.ErrNoUser,
		"cannot find 'passwd' program in PATH":                     hypervisor.ErrNoChpasswd,
		"'guest-ssh-get-authorized-keys': User root was not found": hypervisor.ErrNoUser,
	} {
		err := agentError("ask", "", golibvirt.Error{Code: uint32(golibvirt.ErrInternalError), Message: words})
		if !errors.Is(err, want) || err.Error() != "ask: "+want.Error() {
			t.Errorf("%s: got %v, want %v", words, err, want)
		}
	}
}

func TestRefusalsOfKeysNameTheRemedy(t *testing.T) {
	for words, remedy := range map[string]string{
		"failed to read '/home/a/.ssh/authorized_keys': Permission denied": "virt_qemu_ga_manage_ssh",
		"The command guest-ssh-get-authorized-keys has not been found":     "9.1 on Windows",
		"Command guest-ssh-add-authorized-keys has been disabled":          "Allow the guest-ssh commands",
	} {
		err := agentError("ask", "", golibvirt.Error{Code: uint32(golibvirt.ErrInternalError), Message: words})
		if !errors.Is(err, hypervisor.ErrRefused) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got %v", words, err)
		}
	}
}

func TestUnansweredOrderToAnAgentHasAnUnknownResult(t *testing.T) {
	const procGetTime, procSetPassword = 337, 357
	type handler = func(*fakeClient, packet)
	tellTime := func(c *fakeClient, call packet) { c.reply(call, xdrInts(0, 1, 0)) }
	giveUp := func(c *fakeClient, call packet) { c.fail(call, uint32(golibvirt.ErrAgentUnresponsive), "no") }
	finish := func(c *fakeClient, call packet) { c.reply(call, nil) }
	slow := func(c *fakeClient, call packet) { time.AfterFunc(20*time.Second, func() { finish(c, call) }) }
	for name, tc := range map[string]struct {
		question, order handler
		want            error
	}{
		"slow":          {tellTime, slow, nil},
		"hanging":       {tellTime, func(*fakeClient, packet) {}, hypervisor.ErrAgentLate},
		"gone midway":   {tellTime, giveUp, hypervisor.ErrAgentLate},
		"silent before": {giveUp, finish, hypervisor.ErrAgentSilent},
	} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			f.handle(procGetTime, tc.question)
			f.handle(procSetPassword, tc.order)
			f.handle(procXMLDesc, func(c *fakeClient, call packet) {
				c.reply(call, xdrString(`<domain><devices><channel><target name="org.qemu.guest_agent.0" `+
					`state="connected"/></channel></devices></domain>`))
			})
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			if err := h.SetPassword(ctx, "6f1c1d0e-0000-4000-8000-000000000001", "root", "x"); !errors.Is(err, tc.want) {
				t.Errorf("%s: got %v, want %v", name, err, tc.want)
			}
		})
	}
}
