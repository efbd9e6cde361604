package operation

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

func (r *Runner) tpmVersion() string { return r.env.Record.State().TPMVersion(r.inst) }

// readTPM returns the state of the instance's TPM on a host. It is empty if there is none.
func (r *Runner) readTPM(ctx context.Context, address spec.Address) ([]byte, error) {
	if r.tpmVersion() == "" {
		return nil, nil
	}
	h, err := r.host(ctx, address)
	if err != nil {
		return nil, err
	}
	return r.env.readTPM(ctx, h, address, r.inst.UUID, r.tpmVersion())
}

// writeTPM replaces the state of the instance's TPM on a host, and reads it back.
func (r *Runner) writeTPM(ctx context.Context, address spec.Address, content []byte) error {
	old, err := r.readTPM(ctx, address)
	if err != nil || bytes.Equal(old, content) {
		return err
	}
	h, err := r.claimedHost(ctx, address)
	if err := cmp.Or(err, r.checkLeader()); err != nil {
		return err
	}
	unlock := r.env.lockTPM(address, r.inst.UUID)
	err = h.SwapTPM(ctx, r.inst.UUID, r.tpmVersion(), old, content)
	if unlock(); err != nil {
		return err
	}
	if now, err := r.readTPM(ctx, address); err != nil || bytes.Equal(now, content) {
		return err
	}
	return fmt.Errorf("the state of the TPM of %s on %s is not what was written", r.inst.Address, r.hostName(address))
}

// copyTPMStep comes before the domain is defined at the destination, so that nobody starts it there without its keys.
// The source keeps its copy: the file has the same name at every stay, so a late deletion could hit the only one.
func copyTPMStep() Step {
	return Step{
		Name: "tpm", Does: "Copy the state of the guest's TPM and verify the copy. Copy again if it has changed since.",
		Is: orMoved(isTPMCopied), Do: copyTPM, Undo: endTPMWrites,
	}
}

// stepTPMCopied returns the step that is committed once the destination has a state.
func stepTPMCopied(content []byte) string { return fmt.Sprintf("tpm %.8x", sha256.Sum256(content)) }

// isTPMCopied reports whether the source's state was copied as it is now, or the guest goes on at the destination.
func isTPMCopied(ctx context.Context, r *Runner) (bool, error) {
	if r.tpmVersion() == "" {
		return true, nil
	}
	content, err := r.readTPM(ctx, r.op.From)
	if err != nil || r.isCommitted(stepTPMCopied(content)) {
		return err == nil, err
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil && d != nil && d.Power.Active(), err
}

func copyTPM(ctx context.Context, r *Runner) error {
	content, err := r.readTPM(ctx, r.op.From)
	if err != nil {
		return err
	}
	if len(content) == 0 {
		r.warnOfBlankTPM(r.op.From)
	} else if err := r.writeTPM(ctx, r.op.To, content); err != nil {
		return err
	}
	return r.commitStep(ctx, stepTPMCopied(content))
}

// endTPMWrites fences off a late write at the destination, where the guest may arrive in another way.
func endTPMWrites(ctx context.Context, r *Runner) error {
	if _, err := r.readTPM(ctx, r.op.To); err != nil && isUnanswered(err) {
		return err
	}
	return nil
}

func (r *Runner) warnOfBlankTPM(address spec.Address) {
	r.warn(fmt.Sprintf("%s has no state of the TPM of %s: unless the guest never ran with it, its keys are lost",
		r.hostName(address), r.inst.Address))
}
