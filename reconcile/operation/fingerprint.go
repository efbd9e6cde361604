package operation

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// A copy of a stopped guest's disk counts only while the source hasn't been written to. Somebody may start the guest by
// hand while no controller runs. So an attempt commits the fingerprints of its files, which any write changes.

// fingerprint returns a short digest of a file's path, length and time of its last write, or "" if it is missing.
func (r *Runner) fingerprint(ctx context.Context, at disk.Ref) (string, error) {
	h, err := r.host(ctx, at.Host)
	if err != nil {
		return "", err
	}
	infos, err := h.StatFiles(ctx, []string{at.Path()})
	info, exists := infos[at.Path()]
	if !exists {
		return "", err
	}
	text := fmt.Append(nil, at.Path(), " ", info.Bytes, " ", disk.VersionOf(at.Path(), info))
	if !disk.TraitsOf(at.Pool).WriteTimes && r.op.Instance != "" {
		mark, err := r.idleMark(ctx, h, at.Host)
		if err != nil {
			return "", err
		}
		text = fmt.Append(text, " ", mark)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8]), nil
}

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
		return newToken(), nil
	}
	return mark, nil
}

// takeFingerprint remembers the present state of a file for commitFingerprints. Fingerprint a source before it is
// copied.
func (r *Runner) takeFingerprint(ctx context.Context, at disk.Ref) (err error) {
	r.fingerprints[at], err = r.fingerprint(ctx, at)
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
		if now, err := r.fingerprint(ctx, at); err != nil || !slices.Contains(committed, now) {
			return false, err
		}
	}
	return true, nil
}
