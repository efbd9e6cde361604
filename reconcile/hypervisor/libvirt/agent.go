package libvirt

import (
	"context"
	"errors"
	"fmt"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// maxAgentText limits how much of an agent's complaint an error repeats. The guest chooses that text.
const maxAgentText = 300

// askAgent makes a call that goes to a guest's agent. An agent that hangs must not hold up the host's other calls, so
// the call takes the connection for agents.
func (h *host) askAgent(
	ctx context.Context, dom golibvirt.Domain, call func(*golibvirt.Libvirt, golibvirt.Domain) error,
) error {
	if !h.isAgentConnected(ctx, dom) {
		return hypervisor.ErrAgentSilent
	}
	ctx, cancel := context.WithTimeout(ctx, agentProbeTimeout)
	defer cancel()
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
		return hypervisor.ErrAgentSilent
	}
	if err != nil && (!reply.Is(err) || isAgentSilent(err) || isThawUnanswered(err)) {
		return hypervisor.ErrAgentSilent
	}
	return err
}

// tellAgent is askAgent with an error for the user. secret, unless it is "", is taken out of the agent's complaint.
func (h *host) tellAgent(
	ctx context.Context, id, action, secret string, call func(*golibvirt.Libvirt, golibvirt.Domain) error,
) error {
	dom, err := domainRef(id)
	if err == nil {
		err = h.askAgent(ctx, dom, call)
	}
	if err == nil || errors.Is(err, hypervisor.ErrAgentSilent) {
		return err
	}
	return agentError(action, secret, err)
}

// agentError words the complaint of an agent. It leaves out those that mislead: the one about a user ends in "Success",
// and the one about chpasswd names passwd.
func agentError(action, secret string, err error) error {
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
	}
	return fmt.Errorf("%s: %w: %.*q", action, kind, maxAgentText, text)
}

// AuthorizedKeys implements hypervisor.Guests.
func (h *host) AuthorizedKeys(ctx context.Context, id, user string) ([]string, error) {
	found := make(chan []string, 1) // The call may outlast its caller.
	err := h.tellAgent(ctx, id, "read the keys of "+user, "", func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		lines, err := rpc.DomainAuthorizedSshKeysGet(dom, user, 0)
		found <- lines
		return err
	})
	if err != nil {
		return nil, err
	}
	return <-found, nil
}

// AuthorizeKeys implements hypervisor.Guests.
func (h *host) AuthorizeKeys(ctx context.Context, id, user string, lines []string) error {
	return h.tellAgent(ctx, id, "give a key to "+user, "", func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainAuthorizedSshKeysSet(dom, user, lines, uint32(golibvirt.DomainAuthorizedSSHKeysSetAppend))
	})
}

// RevokeKeys implements hypervisor.Guests.
func (h *host) RevokeKeys(ctx context.Context, id, user string, lines []string) error {
	return h.tellAgent(ctx, id, "take a key from "+user, "", func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainAuthorizedSshKeysSet(dom, user, lines, uint32(golibvirt.DomainAuthorizedSSHKeysSetRemove))
	})
}

// SetPassword implements hypervisor.Guests.
func (h *host) SetPassword(ctx context.Context, id, user, password string) error {
	action := "set the password of " + user
	return h.tellAgent(ctx, id, action, password, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetUserPassword(dom, golibvirt.OptString{user}, golibvirt.OptString{password}, 0)
	})
}
