package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// The time for which a delivery waits for a guest's agent, which is longer if its plan may have booted the guest.
const (
	agentPatience     = 15 * time.Second
	agentBootPatience = 3 * time.Minute
)

// deliverKeySteps give a user of a running guest its key. The old one goes only once the new one is there.
func deliverKeySteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: state.StepKeyRead, Does: "Wait until the guest's agent answers.", Do: awaitAgent, Committed: true},
		{Name: "key", Does: "Add the key to the user's authorized keys. Remove those that novaplan has given before, " +
			"also from root, and read the lists back.", Do: deliverKey},
	}
}

// AdviseRescue says how to get into a guest that has no agent.
func AdviseRescue(in *state.Instance, task string) string {
	const install = "Install qemu-guest-agent in it, and try again. If nobody can log in, "
	if in.Found != nil {
		return install + "boot it from a CD-ROM with virsh, and " + task + " there"
	}
	return install + `apply state = "rescued", log in with its keypair, mount its own disk, and ` + task + " there"
}

// adviseEndOfDelivery says what keeps later plans from delivering a key that the guest has got by hand.
func adviseEndOfDelivery(in *state.Instance) string {
	const then = "Once the key is in the guest, remove "
	if in.Found != nil { // Its block can't have a keypair alone.
		return then + "keypair_user and keypair from its block, or every apply tries again"
	}
	return then + "keypair_user from its block and write `lifecycle { ignore_changes = [keypair] }`, " +
		"or every apply tries again"
}

func awaitAgent(ctx context.Context, r *Runner) error {
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	deadline := time.Now().Add(agentPatience)
	if len(r.op.After) > 0 {
		deadline = time.Now().Add(agentBootPatience)
	}
	for {
		lack, err := h.ProbeGuest(ctx, r.inst.UUID, hypervisor.Probe{Agent: true})
		if err != nil || lack == "" {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s. %s. %s", lack, AdviseRescue(r.inst, "edit the user's authorized_keys"),
				adviseEndOfDelivery(r.inst))
		}
		r.report(planner.Progress{Step: "waiting for its guest agent"})
		if err := r.access().Wait(ctx, time.Second); err != nil {
			return err
		}
	}
}

func deliverKey(ctx context.Context, r *Runner) error {
	want, next := r.desired.Index.Instances[r.inst.Address], r.inst.WithKey(r.op.Key)
	if now := r.desired.WantedKey(want); now == nil || now.Key != next.Key {
		return fmt.Errorf("%w: its keypair was edited again; plan again", ErrInvalid)
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	keys := &guestKeys{host: h, uuid: r.inst.UUID}
	var line string
	if next.Key != 0 {
		line = strings.TrimSpace(r.desired.Index.Keypairs[want.Keypair].PublicKey)
	}
	if err := keys.replace(ctx, next.User, line, next.Former); errors.Is(err, hypervisor.ErrNoUser) {
		return fmt.Errorf("%w; correct keypair_user", err)
	} else if err != nil {
		return err
	}
	// cloud-init gives root the key too, usually with a command that turns the login away.
	for _, user := range append(slices.Clone(next.FormerUsers), "root") {
		gone := next.Former
		if user != "root" {
			gone = append(slices.Clone(gone), next.Key)
		}
		if user == next.User || len(gone) == 0 {
			continue
		}
		if err := keys.replace(ctx, user, "", gone); err != nil && !errors.Is(err, hypervisor.ErrNoUser) {
			return err
		}
	}
	if had := r.inst.DeliveredKey; !keys.hasRevoked && !r.resumed && len(next.Former) > 0 && (had == nil || had.User == "") {
		r.warn(fmt.Sprintf("the key of its first boot may still log in as another user than %s", next.User))
	}
	return nil
}

// guestKeys edits the authorized keys of one guest.
type guestKeys struct {
	host hypervisor.Guests
	uuid string
	// hasRevoked is set once a key was taken from a user other than root, who has it as a rule.
	hasRevoked bool
}

// replace gives a user a line with a key, unless that is "", and then takes every line with a former key away.
func (g *guestKeys) replace(ctx context.Context, user, line string, former []state.Fingerprint) error {
	lines, err := g.host.AuthorizedKeys(ctx, g.uuid, user)
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	isCurrent := func(l string) bool { return line != "" && spec.SameKey(l, line) }
	old := func() []string { return slices.DeleteFunc(linesWith(lines, former), isCurrent) }
	if line != "" && !slices.ContainsFunc(lines, isCurrent) {
		if err := g.host.AuthorizeKeys(ctx, g.uuid, user, []string{line}); err != nil {
			return err
		}
		if lines, err = g.host.AuthorizedKeys(ctx, g.uuid, user); err != nil {
			return err
		}
	}
	if len(old()) > 0 {
		g.hasRevoked = g.hasRevoked || user != "root"
		if err := g.host.RevokeKeys(ctx, g.uuid, user, old()); err != nil {
			return err
		}
		if lines, err = g.host.AuthorizedKeys(ctx, g.uuid, user); err != nil {
			return err
		}
	}
	if len(old()) > 0 || line != "" && !slices.ContainsFunc(lines, isCurrent) {
		return fmt.Errorf("the guest agent has not changed the keys of %s as it was told", user)
	}
	return nil
}

// linesWith returns the lines of an authorized_keys file that have one of some keys, whatever their options and
// comments.
func linesWith(lines []string, keys []state.Fingerprint) (found []string) {
	isOne := func(text string) bool { return slices.Contains(keys, state.FingerprintOf([]byte(text))) }
	for _, line := range lines {
		whole := (&spec.Keypair{PublicKey: line}).Key() // A keypair may have options of its own.
		words := strings.Fields(whole)
		if isOne(whole) || len(words) > 2 && isOne(strings.Join(words[len(words)-2:], " ")) {
			found = append(found, line)
		}
	}
	return found
}

func hasKeyForRescue(_ context.Context, r *Runner) (bool, error) {
	return r.isCommitted(state.StepRewritten) || r.op.Phase == state.Revoking ||
		!r.env.Record.State().HasEditedKey(r.inst, r.desired.Index.Instances[r.inst.Address]), nil
}

// writeKeyForRescue lets somebody who has lost the guest's key log in to the rescue system. The guest's own system has
// had its first boot, and doesn't take the key from there.
func writeKeyForRescue(ctx context.Context, r *Runner) error {
	if err := r.commitOnce(ctx, state.StepRewriting); err != nil {
		return err
	}
	if err := rewriteConfigDrive(ctx, r); err != nil {
		return err
	}
	return r.commitStep(ctx, state.StepRewritten)
}
