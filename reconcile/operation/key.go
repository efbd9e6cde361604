package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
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
		{Name: "config-drive", Does: "Rewrite the config drive, which some systems read at each boot.",
			Do: putKeyOnDrive},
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
	keys := &guestKeys{host: h, uuid: r.inst.UUID, user: next.User, warn: r.warn}
	if next.Key != 0 {
		keys.line = strings.TrimSpace(r.desired.Index.Keypairs[want.Keypair].PublicKey)
	}
	if _, err := keys.give(ctx); errors.Is(err, hypervisor.ErrNoUser) {
		return fmt.Errorf("%w; correct keypair_user", err)
	} else if err != nil {
		return err
	}
	if err := keys.revokeEarlier(ctx, next); err != nil {
		return err
	}
	lines, err := keys.give(ctx) // Users may share a file in ways that no test has shown.
	if err != nil {
		return err
	}
	had := cmp.Or(r.inst.DeliveredKey, &state.DeliveredKey{})
	others := slices.DeleteFunc(lines, keys.isCurrent)
	switch {
	case had.User != "", len(had.FormerUsers) > 0:
	case len(next.Former) > 0 && !keys.hasRevoked && !r.resumed:
		r.warn(fmt.Sprintf("the key of its first boot may still log in as another user than %s", next.User))
	case r.inst.RestoredIn != "" && had.Key == 0 && len(had.Former) == 0 && len(others) > 0:
		r.warn(fmt.Sprintf("its backup doesn't say which keys novaplan gave it, so a replaced key may still log in: "+
			"check the %s in the authorized_keys of %s", phrase.Count(len(others), "other key", "other keys"), next.User))
	}
	return nil
}

// guestKeys edits the authorized keys of one guest.
type guestKeys struct {
	host hypervisor.Guests
	uuid string
	user string
	line string // that the user is to have, or ""
	warn func(string, ...any)
	// hasRevoked is set once a key was taken from a user other than root, who has it as a rule.
	hasRevoked bool
}

func (g *guestKeys) isCurrent(line string) bool { return g.line != "" && spec.SameKey(line, g.line) }

func (g *guestKeys) read(ctx context.Context, user string) ([]string, error) {
	lines, err := g.host.AuthorizedKeys(ctx, g.uuid, user)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	}
	return lines, err
}

// give sees to it that the user has the current key, and returns all of the user's lines.
func (g *guestKeys) give(ctx context.Context) ([]string, error) {
	lines, err := g.read(ctx, g.user)
	if err != nil || g.line == "" || slices.ContainsFunc(lines, g.isCurrent) {
		return lines, err
	}
	if err := g.host.AuthorizeKeys(ctx, g.uuid, g.user, []string{g.line}); err != nil {
		return nil, err
	}
	if lines, err = g.read(ctx, g.user); err == nil && !slices.ContainsFunc(lines, g.isCurrent) {
		err = errKeysUnchanged(g.user)
	}
	return lines, err
}

func errKeysUnchanged(user string) error {
	return fmt.Errorf("the guest agent has not changed the keys of %s as it was told", user)
}

// revokeEarlier takes the former keys from everybody who has got them, and the current key from its former users.
func (g *guestKeys) revokeEarlier(ctx context.Context, next *state.DeliveredKey) error {
	has := func(line string, keys ...state.Fingerprint) bool { return len(linesWith([]string{line}, keys)) > 0 }
	isFormer := func(line string) bool { return has(line, next.Former...) && !g.isCurrent(line) }
	// cloud-init gives root the key too, with a command that turns the login away. sshd heeds the first line of a key.
	err := g.revoke(ctx, g.user, func(line string) bool {
		return isFormer(line) ||
			g.user == "root" && has(line, next.Key) && !g.isCurrent(line) && strings.Contains(line, "Please login as")
	})
	if err != nil {
		return err
	}
	for _, user := range append(slices.Clone(next.FormerUsers), "root") {
		if user == g.user || user == "root" && len(next.Former) == 0 {
			continue
		}
		keepsKey := user == "root"
		if !keepsKey {
			keepsKey, err = g.sharesFile(ctx, user)
		}
		if err == nil {
			err = g.revoke(ctx, user, func(line string) bool { return isFormer(line) || !keepsKey && has(line, next.Key) })
		}
		if err != nil && !errors.Is(err, hypervisor.ErrNoUser) {
			return err
		}
		err = nil
	}
	return nil
}

// sharesFile reports whether another user has the same file of keys, as all administrators of Windows do. If their
// lists are equal, it adds a second line with the current key to one, and looks for it in the other.
func (g *guestKeys) sharesFile(ctx context.Context, other string) (bool, error) {
	theirs, err := g.read(ctx, other)
	if err != nil || !slices.ContainsFunc(theirs, g.isCurrent) {
		return false, err
	}
	if ours, err := g.read(ctx, g.user); err != nil || !slices.Equal(ours, theirs) {
		return false, err
	}
	probe := []string{g.line + " novaplan-probe"}
	if err := g.host.AuthorizeKeys(ctx, g.uuid, g.user, probe); err != nil {
		return false, err
	}
	if theirs, err = g.read(ctx, other); err != nil {
		return false, err
	}
	return slices.Contains(theirs, probe[0]), g.host.RevokeKeys(ctx, g.uuid, g.user, probe)
}

// revoke takes the unwanted lines from a user. If the agent can't remove one by itself, it writes the file anew.
func (g *guestKeys) revoke(ctx context.Context, user string, isUnwanted func(string) bool) error {
	for attempt := 0; ; attempt++ {
		lines, err := g.read(ctx, user)
		unwanted := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !isUnwanted(line) })
		if err != nil || len(unwanted) == 0 {
			return err
		}
		g.hasRevoked = g.hasRevoked || user != "root"
		switch attempt {
		case 0:
			err = g.host.RevokeKeys(ctx, g.uuid, user, unwanted)
		case 1:
			g.warn(fmt.Sprintf("the guest agent can't remove the line of an earlier key, so the authorized_keys of %s "+
				"is written anew, with all other keys and without its comment lines", user))
			err = g.host.RewriteKeys(ctx, g.uuid, user, slices.DeleteFunc(lines, isUnwanted))
		default:
			err = errKeysUnchanged(user)
		}
		if err != nil {
			return err
		}
	}
}

const earlierKeyReturns = "a system that reads its keys at each boot may get the earlier key back: %v"

// putKeyOnDrive keeps a reboot from bringing the former key back. If it fails, so does the delivery, and the key stays
// owed.
func putKeyOnDrive(ctx context.Context, r *Runner) error {
	err := r.writeOwedKey(ctx, r.inst.Host)
	if errors.Is(err, ErrInvalid) {
		r.warn(fmt.Sprintf(earlierKeyReturns, err))
		return nil
	}
	return err
}

// writeOwedKey rewrites the config drive of a guest that is yet to be delivered a usable key. An adopted guest's drive
// isn't ours. The record lacks the user data of the first boot, so a drive stays as it is once that has been edited.
func (r *Runner) writeOwedKey(ctx context.Context, host spec.Address) error {
	want := r.desired.Index.Instances[r.inst.Address]
	key := r.desired.WantedKey(want)
	if key == nil || r.inst.HasKey(key) || r.inst.Found != nil || r.op.Action == state.Create || want.Locked != "" ||
		r.desired.KeyProblem(want) != "" || len(r.journal().Disks(hypervisor.DiskConfig)) == 0 {
		return nil
	}
	if slices.Contains(r.env.Record.State().NewOutdatedFinder().BootData(r.inst, want), "user_data") {
		return fmt.Errorf("%w: the config drive isn't rewritten, because the edited user_data needs a rebuild",
			ErrInvalid)
	}
	return r.rewriteConfigDriveOn(ctx, host)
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
	want := r.desired.Index.Instances[r.inst.Address]
	return r.isCommitted(state.StepRewritten) || r.op.Phase == state.Revoking ||
		!r.env.Record.State().HasEditedKey(r.inst, want) || r.desired.WouldLockOut(r.inst, want), nil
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
