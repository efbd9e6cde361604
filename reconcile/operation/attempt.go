package operation

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// An attempt is one try at creating an operation's files, such as the destination's disks in a migration between local
// pools. Each attempt has a unique token, which is part of its file names. The token is committed before any file is
// created, so a later run knows which files may exist. A late call that was meant for an earlier attempt or operation
// can't hit a file of the current one.

// An attempt commits these steps, each followed by its token.
const (
	stepAttemptPrefix = "files "  // files with this token may exist
	stepCopiedPrefix  = "copied " // the files with this token are complete
)

// attempts returns the tokens of the attempts at this destination, oldest first. A migration that an older novaplan
// began has none: its files have the source's names.
func (r *Runner) attempts() []string {
	var tokens []string
	for _, step := range r.op.Steps {
		if token, ok := strings.CutPrefix(step, stepAttemptPrefix); ok {
			tokens = append(tokens, token)
		}
	}
	return tokens
}

// beginAttempt commits the token of a new attempt. The token is random, because no counter survives a lost record.
func (r *Runner) beginAttempt(ctx context.Context) error {
	return r.commitStep(ctx, stepAttemptPrefix+strings.ToLower(rand.Text()[:10]))
}

// createDestFiles deletes the files of earlier attempts, begins a new attempt, and calls each to create the
// destination's file for every disk.
func (r *Runner) createDestFiles(ctx context.Context, each func(from, to state.Disk) error) error {
	if err := r.deleteAttempts(ctx, 0); err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	for i, to := range r.destDisks() {
		if to.IsVolume() { // Volumes are on shared storage.
			continue
		}
		if err := each(r.inst.Disks[i], to); err != nil {
			return err
		}
	}
	return nil
}

// destDisks returns the instance's disks, in order, with their paths in the latest attempt.
func (r *Runner) destDisks() []state.Disk {
	tokens := r.attempts()
	if len(tokens) == 0 {
		return r.inst.Disks
	}
	return r.attemptDisks(tokens[len(tokens)-1])
}

// attemptDisks returns the instance's disks with their paths in the given attempt.
func (r *Runner) attemptDisks(token string) []state.Disk {
	disks := slices.Clone(r.inst.Disks)
	for i := range disks {
		d := &disks[i]
		if d.IsVolume() {
			continue
		}
		d.Path = path.Join(r.inst.Pool.Path,
			disk.MovedName(r.inst.UUID, hypervisor.DiskRole(d.Role), r.inst.Generation+1, token, d.Format))
	}
	return disks
}

// usesDestDisks reports whether a domain uses the disks of the latest attempt.
func (r *Runner) usesDestDisks(d *hypervisor.Domain) bool {
	return len(r.attempts()) == 0 || !slices.ContainsFunc(r.destDisks(), func(want state.Disk) bool {
		return !slices.Contains(d.Disks, want.Path)
	})
}

// deleteAttempts deletes the destination's files of all attempts except the last keep.
func (r *Runner) deleteAttempts(ctx context.Context, keep int) error {
	tokens := r.attempts()
	for _, token := range tokens[:max(0, len(tokens)-keep)] {
		if err := r.deleteDisks(ctx, r.op.To, r.attemptDisks(token)); err != nil {
			return err
		}
		if err := r.deleteVolume(ctx, r.op.To, r.probeName(token)); err != nil {
			return err
		}
	}
	return nil
}

// repairConfigDrive restores a missing or incomplete config drive at the destination. An undo deletes the config drive
// first, so a guest that arrived at that moment has none. An earlier repair may also have been interrupted.
func (r *Runner) repairConfigDrive(ctx context.Context) error {
	for i, to := range r.destDisks() {
		if to.Role != string(hypervisor.DiskConfig) {
			continue
		}
		if err := r.repairCopy(ctx, path.Base(r.inst.Disks[i].Path), path.Base(to.Path)); err != nil {
			return err
		}
	}
	return nil
}

// repairCopy makes a file at the destination equal to the source's. The domain already refers to the file by name, so
// it is rewritten under that name, as an exception to the rule that names are not reused.
func (r *Runner) repairCopy(ctx context.Context, from, to string) error {
	source, err := r.storageHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	dest, err := r.storageHost(ctx, r.op.To)
	if err != nil {
		return err
	}
	if _, err := dest.GetVolume(ctx, r.pool(), to); err != nil {
		if errors.Is(err, hypervisor.ErrNotFound) {
			err = r.copyVolume(ctx, from, to)
		}
		return err
	}
	v, err := source.GetVolume(ctx, r.pool(), from)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil // The source's file is deleted only after the comparison.
	}
	if err != nil {
		return err
	}
	want, _, err := r.hashVolume(ctx, source, from, "reading "+from)
	if err != nil {
		return err
	}
	got, _, err := r.hashVolume(ctx, dest, to, "verifying "+to)
	if err != nil || bytes.Equal(got, want) {
		return err
	}
	r.log.Warn("a half-written config drive is written again", "volume", to, "host", r.hostName(r.op.To))
	return r.streamVolume(ctx, source, dest, v, to)
}
