package onboard

import (
	"context"
	"os/exec"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/login"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
)

// prepareFirstGuest provides what a first guest needs for a login, and a new machine lacks: a key and a network.
func prepareFirstGuest(ctx context.Context, c *cli.Context, fleet *discover.Fleet, choices *firstspec.Choices) error {
	if choices.PublicKey == "" {
		if err := login.MakeKey(ctx); err != nil {
			c.Warnf("no SSH key could be made: %v", err)
		} else {
			choices.PublicKey, choices.KeyFile = findPublicKey()
			c.Notef("~/.ssh has no key, so novaplan has made %s for its guests.", login.KeyPath())
		}
	}
	if len(fleet.Hosts) == 1 { // Several hosts want a bridge.
		return offerDefaultNetwork(ctx, c, fleet.Hosts[0])
	}
	return nil
}

// offerDefaultNetwork starts libvirt's network "default" if the user agrees. Debian installs it without starting it.
// The network isn't novaplan's, so nothing else ever does that.
func offerDefaultNetwork(ctx context.Context, c *cli.Context, h *discover.Host) error {
	at := slices.IndexFunc(h.Networks.Networks, func(n hypervisor.Network) bool {
		return n.Kind == hypervisor.NetworkLibvirt && n.Name == "default" && !n.Active
	})
	if _, err := exec.LookPath("virsh"); err != nil || at < 0 {
		return nil
	}
	answer, err := c.Ask(ctx, "libvirt's network \"default\" gives guests addresses and a way out, but it is stopped.\n"+
		"Start it now and at each boot? Type yes or no: ", "it stays stopped")
	if answer = strings.ToLower(answer); answer != "yes" && answer != "y" {
		return err
	}
	for _, verb := range []string{"net-start", "net-autostart"} {
		out, err := exec.CommandContext(ctx, "virsh", "-c", h.Target.URI, verb, "default").CombinedOutput()
		if err != nil {
			c.Warnf("virsh %s default: %v: %s", verb, err, strings.TrimSpace(string(out)))
			return ctx.Err()
		}
		h.Networks.Networks[at].Active = true
	}
	return nil
}
