package operation

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/spec"
)

func lacksTPM(_ context.Context, r *Runner) (bool, error) { return r.inst.TPM().IsZero(), nil }

// readTPM returns the state of the instance's TPM on a host. It is empty if there is none.
func (r *Runner) readTPM(ctx context.Context, address spec.Address) ([]byte, error) {
	if r.inst.TPM().IsZero() {
		return nil, nil
	}
	h, err := r.host(ctx, address)
	if err != nil {
		return nil, err
	}
	return h.ReadTPM(ctx, r.inst.UUID, r.inst.TPM().Version)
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
	if err := h.SwapTPM(ctx, r.inst.UUID, r.inst.TPM().Version, old, content); err != nil {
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
	if r.inst.TPM().IsZero() {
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

// findTPMStep precedes the definition of a domain that was gone.
func findTPMStep() Step {
	return Step{
		Name: "tpm", Does: "Warn if the state of the guest's TPM is no longer on the host.", Is: lacksTPM,
		Do: func(ctx context.Context, r *Runner) error {
			content, err := r.readTPM(ctx, r.inst.Host)
			if err == nil && len(content) == 0 {
				r.warnOfBlankTPM(r.inst.Host)
			}
			return err
		},
	}
}

// stepWritingTPM is committed before a restore writes a TPM's state, which is then its own.
const stepWritingTPM = "writing tpm"

// hasNoTPMToRestore reports whether a restore leaves the TPM alone, or is past that point.
func hasNoTPMToRestore(_ context.Context, r *Runner) (bool, error) {
	if r.isCommitted("define") || r.isCommitted("tpm") || !r.restoresFirmware() && !r.op.Kind.FromDead() {
		return true, nil
	}
	chain, err := r.restoredChain()
	return r.inst.TPM().IsZero() && (err != nil || chain[0].Guest.Properties[spec.PropertyTPMVersion] == ""), nil
}

// restoreTPM gives a guest the TPM of its backup. It never replaces the state that the guest has, because that has no
// place in the trash. What a new host has is only left from an earlier stay.
func restoreTPM(ctx context.Context, r *Runner) (err error) {
	host, m := r.inst.Host, &backup.Manifest{}
	if r.op.Kind.FromDead() {
		host = r.op.To
	}
	if r.op.Backup.Snapshot == nil {
		if m, err = r.restoredManifest(ctx); err != nil {
			return err
		}
	}
	has, err := r.readTPM(ctx, host)
	if err != nil {
		return err
	}
	switch version := m.Backup.Guest.Properties[spec.PropertyTPMVersion]; {
	case len(m.TPM) == 0:
		if r.op.Kind.FromDead() {
			r.warn("the state of its TPM is not restored, because none was saved")
		}
	case version != r.inst.TPM().Version:
		r.warn(fmt.Sprintf("the backup's TPM is not restored: that takes hw_tpm_version = %q", version))
	case len(has) == 0 || r.op.Kind.FromDead() || r.isCommitted(stepWritingTPM):
		if err = r.commitStep(ctx, stepWritingTPM); err == nil {
			err = r.writeTPM(ctx, host, m.TPM)
		}
	case m.Backup.UUID != r.inst.UUID:
		r.warn("it keeps its own TPM: only an instance that has never run gets that of the backup")
	}
	if err != nil {
		return err
	}
	return r.commitStep(ctx, "tpm")
}
