package operation

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// A copy of a stopped guest's disk counts only while the source hasn't been written to. Somebody may start the guest by
// hand while no controller runs. So an attempt commits the fingerprints of its files, which any write changes.

// idleMark stands in for the time of the last write. Two marks are equal only if the guest was off in between.
func (r *Runner) idleMark(ctx context.Context, h hypervisor.Host, host spec.Address) (string, error) {
	there := *r.inst
	if host == r.op.To {
		there.LeaveNova(&r.op)
	}
	mark, err := h.StartMark(ctx, there.Domain)
	if err != nil {
		return "", err
	}
	switch d, err := h.GetDomain(ctx, r.inst.UUID); {
	case errors.Is(err, hypervisor.ErrNotFound):
	case err != nil:
		return "", err
	case d.Power.Active():
		return hostwork.NewToken(), nil
	}
	return mark, nil
}

// takeFingerprint remembers the present state of a file for commitFingerprints. Fingerprint a source before it is
// copied.
func (r *Runner) takeFingerprint(ctx context.Context, at disk.Ref) (err error) {
	r.fingerprints[at], err = r.access().Fingerprint(ctx, at)
	return err
}

// commitFingerprints commits the fingerprints that the latest attempt has taken.
func (r *Runner) commitFingerprints(ctx context.Context) error {
	return r.commitFingerprintsOf(ctx, r.lastAttempt())
}

func (r *Runner) commitFingerprintsOf(ctx context.Context, token string) error {
	var all []string
	for _, fingerprint := range r.fingerprints {
		all = append(all, fingerprint)
	}
	clear(r.fingerprints)
	slices.Sort(all)
	return r.commitStep(ctx, journal.StepFingerprints+token+" "+strings.Join(all, " "))
}

// areUnwritten reports whether files exist and are as an attempt has committed them.
func (r *Runner) areUnwritten(ctx context.Context, token string, files ...disk.Ref) (bool, error) {
	if mutant.TrustOldCopy {
		return true, nil
	}
	committed := r.journal().CommittedFingerprints(token)
	for _, at := range files {
		if now, err := r.access().Fingerprint(ctx, at); err != nil || !slices.Contains(committed, now) {
			return false, err
		}
	}
	return true, nil
}
