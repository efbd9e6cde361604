package libvirt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

const (
	// freezeTimeout is how long a guest may take to freeze its file systems, as when its hook waits for a database.
	// Giving up sooner would not help the guest: its agent takes no thaw until the freeze has ended.
	freezeTimeout = 5 * time.Minute
	// thawTimeout limits one thaw. It exceeds the 30 s after which libvirt drops a call that waits for the agent.
	thawTimeout = 40 * time.Second
	// thawPatience is how long the thaw is repeated for a guest that is frozen, or may be about to be.
	thawPatience = 10 * time.Minute
	// silentAgentTries is how often an agent that doesn't answer is asked to thaw when no freeze is known of.
	silentAgentTries = 3
)

// atInstant makes the call that begins a copy of disks, through whileQuiesced unless they ask for no freeze.
func (h *host) atInstant(
	ctx context.Context, dom golibvirt.Domain, disks []hypervisor.DiskCopy, call func() error,
) (quiesced bool, err error) {
	if !hypervisor.Quiesces(disks) {
		return false, call()
	}
	return h.whileQuiesced(ctx, dom, call)
}

// whileQuiesced makes a call with the guest's file systems frozen if it has an agent, and reports whether they were.
// Unless it fails, the guest is thawed when it returns, and no freeze is under way.
func (h *host) whileQuiesced(ctx context.Context, dom golibvirt.Domain, call func() error) (bool, error) {
	frozen, err := queryWithin(ctx, h, freezeTimeout, func(rpc *golibvirt.Libvirt) (int32, error) {
		return rpc.DomainFsfreeze(dom, nil, 0)
	})
	if err == nil {
		err = call()
		thawed, thawErr := h.thawGuest(ctx, dom)
		// If there was nothing left to thaw, somebody else has done it, perhaps before the call.
		return thawed > 0 || frozen == 0, errors.Join(thawErr, err)
	}
	if errors.As(err, new(*lostError)) || reply.HasCode(err, golibvirt.ErrAgentCommandTimeout) ||
		isAgentSilent(err) && h.thawIfFrozen(ctx, dom) != nil {
		if _, err := h.thawGuest(ctx, dom); err != nil {
			return false, err
		}
	}
	return false, call()
}

// thawGuest repeats the thaw until the agent has answered or the guest is off, and returns the number of file systems
// that were thawed. If ctx has ended it still tries once, and leaves the rest to EndCopy.
func (h *host) thawGuest(ctx context.Context, dom golibvirt.Domain) (int32, error) {
	for deadline := time.Now().Add(thawPatience); ; {
		thawed, err := h.sendThaw(ctx, dom)
		if err == nil {
			return thawed, nil
		}
		again := isThawUnanswered(err) || isAgentSilent(err)
		if reply.HasCode(err, golibvirt.ErrOperationInvalid, golibvirt.ErrNoDomain) { // The guest is paused or off.
			now, readErr := h.readState(ctx, dom)
			if isNotFound(readErr) || readErr == nil && !now.isActive() {
				return 0, nil
			}
			again = true
		}
		if !again || time.Now().After(deadline) || !pause(ctx, time.Second) {
			return 0, fmt.Errorf("its file systems may still be quiesced (`virsh domfsthaw` thaws them): %w", err)
		}
	}
}

// thawIfFrozen thaws a guest that may have no agent, or one that hangs for good. It fails only if a freeze may be under
// way, or the host doesn't answer.
func (h *host) thawIfFrozen(ctx context.Context, dom golibvirt.Domain) error {
	for range silentAgentTries {
		_, err := h.sendThaw(ctx, dom)
		if isThawUnanswered(err) {
			return fmt.Errorf("%w: its file systems may be quiesced: %w", hypervisor.ErrUnknown, err)
		}
		if !isAgentSilent(err) || !h.isAgentConnected(ctx, dom) || !pause(ctx, time.Second) {
			break
		}
	}
	return nil
}

// sendThaw runs even if ctx has ended, because a guest must never stay frozen.
func (h *host) sendThaw(ctx context.Context, dom golibvirt.Domain) (int32, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), thawTimeout)
	defer cancel()
	thawed, err := queryWithin(ctx, h, thawTimeout, func(rpc *golibvirt.Libvirt) (int32, error) {
		return rpc.DomainFsthaw(dom, nil, 0)
	})
	if reply.IsFreezeLapsed(err) {
		return 0, nil
	}
	return thawed, err
}

// isThawUnanswered reports whether a thaw has not reached libvirt, or has timed out there behind another command.
func isThawUnanswered(err error) bool {
	return err != nil && !reply.Is(err) ||
		reply.HasCode(err, golibvirt.ErrOperationTimeout, golibvirt.ErrAgentCommandTimeout)
}

// isAgentSilent reports whether the agent is busy, hangs or doesn't run. libvirt has the same code for all of them.
func isAgentSilent(err error) bool {
	return reply.HasCode(err, golibvirt.ErrAgentUnresponsive, golibvirt.ErrAgentUnsynced)
}

// isAgentConnected reports whether a program in the guest has opened the agent's channel.
func (h *host) isAgentConnected(ctx context.Context, dom golibvirt.Domain) bool {
	var doc struct {
		Targets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
		} `xml:"devices>channel>target"`
	}
	text, err := h.readXML(ctx, dom, 0)
	if err != nil || xml.Unmarshal([]byte(text), &doc) != nil {
		return false
	}
	for _, target := range doc.Targets {
		if target.Name == "org.qemu.guest_agent.0" {
			return target.State == "connected"
		}
	}
	return false
}
