package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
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
		intent := strings.Join(append([]string{a.why}, failures...), "; ") + "; trying " + namesOf(level)
		if err := t.enter(ctx, state.HostFencing, intent); err != nil {
			return err
		}
		proof, err := t.prove(ctx, level, a.listen)
		if err == nil {
			return t.enterFenced(ctx, proof)
		}
		failures = append(failures, err.Error())
	}
	why := strings.Join(failures, "; ") + "; " + t.wayOut()
	return cmp.Or(t.wait(ctx, why), refuse("%s is not fenced: %s", t.host.Name, why))
}

func (t *turn) wayOut() string {
	return fmt.Sprintf("once you know that it is off, run `novaplan fence -by-hand %s`", t.host.Name)
}

// prove switches all devices of a level off, and then reads all of them. The result of the switching doesn't count:
// some devices refuse to switch off what is off, and others accept and do nothing.
func (t *turn) prove(ctx context.Context, level []state.FenceDevice, listen time.Duration) (state.SetFencing, error) {
	var proof state.SetFencing
	switching := make([]error, len(level))
	for i, d := range level {
		if !d.IsLease() {
			switching[i] = t.setPower(ctx, t.host, d, false)
		}
	}
	var evidence []string
	for i, d := range level {
		dead, shown, err := t.read(ctx, t.host, d)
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
	for _, step := range t.now.Steps {
		// The absolute value, or a clock that was ahead then would keep the host waiting.
		if step.Stage == state.HostFencing && time.Since(step.At).Abs() < hypervisor.SwitchTimeout {
			return t.wait(ctx, "a command to switch it off may arrive up to a minute late")
		}
	}
	return t.enter(ctx, state.HostUp, "its guests were read; none that was evacuated runs there")
}
