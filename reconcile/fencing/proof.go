package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// attempt is one pass over the levels of a host's devices.
type attempt struct {
	levels [][]state.FenceDevice
	why    string
	// mayGoOn is asked before each level, since a failing one takes long. Its error ends the attempt.
	mayGoOn func() error
	listen  time.Duration // how long the host must stay silent after the proof
}

// fence tries one level after the other until the host is fenced. If all fail, it records why and returns a refusal.
func (t *turn) fence(ctx context.Context, a attempt) error {
	var failures []string
	for _, level := range a.levels {
		if err := a.mayGoOn(); err != nil {
			return err
		}
		if !t.isInForce(level) {
			failures = append(failures, namesOf(level)+": the spec has changed meanwhile")
			continue
		}
		if mutant.TrustOneSupply {
			level = level[:1]
		}
		intent := strings.Join(append([]string{a.why}, failures...), "; ") + trying(level)
		until := time.Now().Add(switchingTime(level))
		if err := t.enter(ctx, state.HostFencing, intent); err != nil {
			return err
		}
		proof, err := t.prove(ctx, level, t.switchOff(ctx, level, until), a.listen)
		if err == nil {
			return t.enterFenced(ctx, proof)
		}
		failures = append(failures, err.Error())
	}
	why := strings.Join(failures, "; ") + "; " + t.wayOut()
	return cmp.Or(t.wait(ctx, why), refuse("%s is not fenced: %s", t.host.Name, why))
}

// trying ends the evidence of a step at which the devices of a level are used.
func trying(level []state.FenceDevice) string { return "; trying " + namesOf(level) }

// isInForce reports whether the host still has exactly this level. An attempt can take minutes, in which an operator
// may remove a wrong outlet or add a forgotten one.
func (t *turn) isInForce(level []state.FenceDevice) bool {
	st := t.state()
	h := st.Desired.Index.Hosts[t.host.Address]
	return h != nil && slices.ContainsFunc(state.FenceLevels(st.FenceDevices(h)), func(now []state.FenceDevice) bool {
		return slices.EqualFunc(now, level, func(a, b state.FenceDevice) bool { return a.ID == b.ID })
	})
}

func (t *turn) wayOut() string {
	return fmt.Sprintf("once you know that it is off, run %s", advise.Command("fence -by-hand %s", t.host.Name))
}

// switchingTime is how long the intent to switch a level off holds.
func switchingTime(level []state.FenceDevice) time.Duration {
	return time.Duration(len(level)) * hypervisor.SwitchTimeout
}

// switchOff switches all devices of a level off, and returns the result of each. It sends nothing once the intent has
// run out: this process may have been stopped meanwhile, and another leader may have taken the host back.
func (t *turn) switchOff(ctx context.Context, level []state.FenceDevice, until time.Time) []error {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	results := make([]error, len(level))
	for i, d := range level {
		switch {
		case d.IsLease():
		case time.Now().Before(until): // The context's timer may not have fired yet.
			results[i] = t.setPower(ctx, t.host, d, false)
		default:
			results[i] = context.DeadlineExceeded
		}
	}
	return results
}

// prove reads all devices of a level. The result of the switching doesn't count: some devices refuse to switch off what
// is off, and others accept and do nothing.
func (t *turn) prove(
	ctx context.Context, level []state.FenceDevice, switching []error, listen time.Duration,
) (proof state.SetFencing, _ error) {
	var evidence []string
	for i, d := range level {
		dead, shown, err := t.read(ctx, t.host, d)
		dead = dead || mutant.FenceOnTimeout && err != nil || mutant.SkipReadBack && switching[i] == nil
		if err = cmp.Or(switching[i], err); !dead && err != nil {
			return proof, fmt.Errorf("%s: %w", d.Name, err)
		} else if !dead {
			return proof, errors.New(shown)
		}
		evidence, proof.Proof = append(evidence, shown), append(proof.Proof, d.ID)
	}
	proof.Evidence = strings.Join(evidence, "; ")
	if sign := t.askAll(ctx, t.host, listen).signOfLife(); sign != "" {
		return proof, fmt.Errorf("%s, but %s", proof.Evidence, sign)
	}
	return proof, nil
}

func (t *turn) enterFenced(ctx context.Context, proof state.SetFencing) error {
	proof.Stage = state.HostFenced
	if err := t.commit(ctx, proof); err != nil {
		return err
	}
	t.env.Fleet.Disconnect(ctx, t.host)
	return nil
}

// readmit takes a returning host to up, or records what it waits for.
func (t *turn) readmit(ctx context.Context) error {
	if err := t.env.Fleet.Readmit(ctx, t.host.Address); err != nil {
		return t.wait(ctx, err.Error())
	}
	if err := t.LetIn(ctx, t.host.Address); err != nil {
		return t.wait(ctx, err.Error())
	}
	late, devices := hypervisor.SwitchTimeout, t.state().FenceDevices(t.host)
	for _, level := range state.FenceLevels(devices) {
		late = max(late, switchingTime(level))
	}
	for _, step := range t.now.Steps {
		// The step says what was tried, because the host may have lost its fence block since.
		triedLease := len(devices) == 1 && devices[0].IsLease() && strings.HasSuffix(step.Evidence, trying(devices))
		mayHaveAgent := step.Stage == state.HostFencing && step.Evidence != withoutDevice && !triedLease
		// The absolute value, or a clock that was ahead then would keep the host waiting.
		if mayHaveAgent && time.Since(step.At).Abs() < late {
			return t.wait(ctx, "it is ready, and waits out the fence agents' time limit of a minute each")
		}
	}
	return t.enter(ctx, state.HostUp, "its guests were read; none that was evacuated runs there")
}
