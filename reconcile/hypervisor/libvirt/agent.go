package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// maxAgentText limits how much of an agent's complaint an error repeats. The guest chooses that text.
const maxAgentText = 300

// agentCall is a call that goes to a guest's agent.
type agentCall func(*golibvirt.Libvirt, golibvirt.Domain) error

// askAgent makes a call that changes nothing in the guest.
func (h *host) askAgent(ctx context.Context, dom golibvirt.Domain, call agentCall) error {
	ctx, cancel := context.WithTimeout(ctx, agentProbeTimeout)
	defer cancel()
	return h.callAgent(ctx, dom, call, hypervisor.ErrAgentSilent)
}

// orderAgent makes a call that changes the guest. libvirt has one code for an agent that is silent before a command and
// during it, so a question goes first. The agent may still carry out a command that it hasn't answered.
func (h *host) orderAgent(ctx context.Context, dom golibvirt.Domain, call agentCall) error {
	if err := h.askAgent(ctx, dom, askTime); errors.Is(err, hypervisor.ErrAgentSilent) {
		return err
	}
	return h.callAgent(ctx, dom, call, hypervisor.ErrAgentLate)
}

// callAgent returns unanswered if it has sent the call and got no answer from the agent. An agent that hangs must not
// hold up the host's other calls, so the call takes the connection for agents.
func (h *host) callAgent(ctx context.Context, dom golibvirt.Domain, call agentCall, unanswered error) error {
	if !h.isAgentConnected(ctx, dom) {
		return hypervisor.ErrAgentSilent
	}
	s, err := h.addresses.side.connect(ctx, h, h.addresses.known.reset)
	if err == nil {
		err = s.acquire(ctx, s.slots)
	}
	if err != nil {
		return fmt.Errorf("%w: %v", hypervisor.ErrAgentSilent, err)
	}
	answered := make(chan error, 1)
	go func() {
		defer func() { <-s.slots }()
		answered <- call(s.rpc, dom)
	}()
	select {
	case err = <-answered:
	case <-ctx.Done():
		return unanswered
	}
	if err != nil && (!reply.Is(err) || isAgentSilent(err) || isThawUnanswered(err)) {
		return unanswered
	}
	return err
}

// tellAgent is orderAgent with an error for the user. secret, unless it is "", is taken out of the agent's complaint.
func (h *host) tellAgent(ctx context.Context, id, action, secret string, call agentCall) error {
	dom, err := domainRef(id)
	if err != nil {
		return err
	}
	return agentError(action, secret, h.orderAgent(ctx, dom, call))
}

// agentError words the complaint of an agent. It leaves out those that mislead: the one about a user ends in "Success",
// and the one about chpasswd names passwd.
func agentError(action, secret string, err error) error {
	switch {
	case err == nil, errors.Is(err, hypervisor.ErrAgentSilent):
		return err
	case errors.Is(err, hypervisor.ErrAgentLate):
		return fmt.Errorf("%s: %w", action, err)
	}
	text, kind := err.Error(), hypervisor.ErrRefused
	if secret != "" {
		text = strings.ReplaceAll(text, secret, "(password)")
	}
	switch {
	case reply.IsUserUnknown(err):
		return fmt.Errorf("%s: %w", action, hypervisor.ErrNoUser)
	case reply.IsChpasswdMissing(err):
		return fmt.Errorf("%s: %w", action, hypervisor.ErrNoChpasswd)
	case reply.IsKeyFileMissing(err):
		kind = hypervisor.ErrNotFound
	case reply.IsKeyFileDenied(err):
		return fmt.Errorf("%s: %w: %.*q. If the guest has SELinux, as RHEL and Fedora do, run "+
			"`setsebool -P virt_qemu_ga_manage_ssh on` in it", action, kind, maxAgentText, text)
	case reply.IsKeyCommandMissing(err):
		return fmt.Errorf("%s: %w: %.*q. Allow the guest-ssh commands in the settings of its agent, which needs "+
			"version 5.2, or 9.1 on Windows", action, kind, maxAgentText, text)
	}
	return fmt.Errorf("%s: %w: %.*q", action, kind, maxAgentText, text)
}

// AuthorizedKeys implements hypervisor.Guests.
func (h *host) AuthorizedKeys(ctx context.Context, id, user string) ([]string, error) {
	found := make(chan []string, 1) // The call may outlast its caller.
	dom, err := domainRef(id)
	if err != nil {
		return nil, err
	}
	err = h.askAgent(ctx, dom, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		lines, err := rpc.DomainAuthorizedSshKeysGet(dom, user, 0)
		found <- lines
		return err
	})
	if err != nil {
		return nil, agentError("read the keys of "+user, "", err)
	}
	lines := <-found
	slices.Reverse(lines) // The agent lists the last line first.
	return lines, nil
}

// AuthorizeKeys implements hypervisor.Guests.
func (h *host) AuthorizeKeys(ctx context.Context, id, user string, lines []string) error {
	return h.tellAgent(ctx, id, "give a key to "+user, "", func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainAuthorizedSshKeysSet(dom, user, lines, uint32(golibvirt.DomainAuthorizedSSHKeysSetAppend))
	})
}

// RevokeKeys implements hypervisor.Guests. The agent trims the lines that it lists, but removes only exact ones.
func (h *host) RevokeKeys(ctx context.Context, id, user string, lines []string) error {
	for _, line := range lines {
		err := h.tellAgent(ctx, id, "take a key from "+user, "", func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
			return rpc.DomainAuthorizedSshKeysSet(dom, user, withUsualBlanks(line),
				uint32(golibvirt.DomainAuthorizedSSHKeysSetRemove))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withUsualBlanks returns a line, and what editors and pasting usually make of it.
func withUsualBlanks(line string) (all []string) {
	for _, before := range []string{"", " ", "  ", "\t"} {
		for _, after := range []string{"", " ", "  ", "   ", "\t", " \t", "\t ", "\r"} {
			all = append(all, before+line+after, before+line+after+"\r")
		}
	}
	return all
}

// RewriteKeys implements hypervisor.Guests.
func (h *host) RewriteKeys(ctx context.Context, id, user string, lines []string) error {
	return h.tellAgent(ctx, id, "write the keys of "+user, "", func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainAuthorizedSshKeysSet(dom, user, lines, 0)
	})
}

// SetPassword implements hypervisor.Guests.
func (h *host) SetPassword(ctx context.Context, id, user, password string) error {
	action := "set the password of " + user
	return h.tellAgent(ctx, id, action, password, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetUserPassword(dom, golibvirt.OptString{user}, golibvirt.OptString{password}, 0)
	})
}
