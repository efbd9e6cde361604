package libvirt

import (
	"bytes"
	"context"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// agentProbeTimeout exceeds the 5 s after which libvirt gives up on an agent that doesn't answer its handshake.
const agentProbeTimeout = 15 * time.Second

// maxProbedLog is how much of the end of a serial log one probe reads. It is the size at which virtlogd rotates.
const maxProbedLog = 2 << 20

// ProbeGuest implements hypervisor.Guests.
func (h *host) ProbeGuest(ctx context.Context, id string, p hypervisor.Probe) (string, error) {
	if p.Serial != "" {
		text, err := h.readConsoleLogFrom(ctx, id, p.SerialFrom)
		if err != nil {
			return "", err
		}
		if !bytes.Contains(text, []byte(p.Serial)) {
			return fmt.Sprintf("%q hasn't appeared on its serial port", p.Serial), nil
		}
	}
	if p.Agent {
		dom, err := domainRef(id)
		if err != nil {
			return "", err
		}
		if !h.doesAgentAnswer(ctx, dom) {
			return "its guest agent doesn't answer", nil
		}
	}
	if p.Address.IsValid() {
		return probeNetwork(ctx, p.Address, p.Path), nil
	}
	return "", nil
}

func (h *host) doesAgentAnswer(ctx context.Context, dom golibvirt.Domain) bool {
	return h.askAgent(ctx, dom, askTime) == nil
}

// askTime stands in for a raw guest-ping, which would taint the domain.
func askTime(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
	_, _, err := rpc.DomainGetTime(dom, 0)
	return err
}
