package transfer

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A copy commits these steps, so that a later run can clean up after it. Their texts are stored formats.
const (
	stepWriting = "converting " // and a storedRef: a host may be writing to that volume, or it is a temporary file
	stepCopier  = "copier "     // and a UUID and a host, which may have a copier that reads or sends a file
	stepSending = "passing "    // and the name of a file that the hosts are about to fill, and a number
	stepSent    = "passed "     // and the same text: the file is complete
)

// storedRef is a disk.Ref in JSON.
type storedRef struct {
	Host spec.Address `json:"host"`
	Pool state.Pool   `json:"pool"`
	Name string       `json:"name"`
}

func (e *Env) commitOnce(ctx context.Context, prefix, text string) error {
	if slices.Contains(e.Steps(prefix), text) {
		return nil
	}
	return e.Commit(ctx, prefix+text)
}

// beginWriting commits that the host of a volume may write to it, and returns that host.
func (e *Env) beginWriting(ctx context.Context, at disk.Ref) (hypervisor.Host, error) {
	h, err := e.Pool(ctx, at.Host, at.Pool)
	if err != nil {
		return nil, err
	}
	text, _ := json.Marshal(storedRef{at.Host, at.RecordedPool(), at.Name}) // Strings always encode.
	return h, e.commitOnce(ctx, stepWriting, string(text))
}

// commitCopiers commits that hosts may have a copier with the UUID Env.Copier.
func (e *Env) commitCopiers(ctx context.Context, hosts ...spec.Address) error {
	if e.CallerEndsCopiers {
		return nil
	}
	for _, host := range hosts {
		if err := e.commitOnce(ctx, stepCopier, e.Copier+" "+string(host)); err != nil {
			return err
		}
	}
	return nil
}

// createTemporary creates an empty qcow2 file for a disk of that many bytes, on the host of a volume.
func (e *Env) createTemporary(ctx context.Context, beside disk.Ref, bytes int64) (File, error) {
	f := File{
		beside.FileBeside("np-" + strings.ToLower(rand.Text()[:10]) + ".layer"),
		hypervisor.Volume{Format: disk.CopyFormat, Bytes: bytes},
	}
	if _, err := e.beginWriting(ctx, f.At); err != nil {
		return f, err
	}
	return f, e.Create(ctx, f.At, f.Volume)
}

func (e *Env) isFenced(host spec.Address) bool { return e.State().HostMode(host) == spec.ModeFenced }

// written returns the volumes of beginWriting on hosts that aren't fenced, newest first.
func (e *Env) written() (all []disk.Ref) {
	for _, text := range slices.Backward(e.Steps(stepWriting)) {
		var at storedRef
		if json.Unmarshal([]byte(text), &at) == nil && !e.isFenced(at.Host) {
			all = append(all, disk.At(at.Host, at.Pool, at.Name))
		}
	}
	return all
}

// CleanUp ends the copies of this and earlier runs, and deletes their temporary files. It asks each host only once.
func (e *Env) CleanUp(ctx context.Context) {
	e.endCopiers(ctx)
	for _, at := range e.written() {
		h, err := e.Pool(ctx, at.Host, at.Pool)
		if err == nil {
			err = at.EndCopy(ctx, h)
		}
		if !disk.IsAuxiliary(at.Name) {
			continue
		}
		if err == nil {
			err = disk.Delete(ctx, h, at.Pool, at.Name)
		}
		if err != nil && ctx.Err() == nil {
			e.Warn(fmt.Sprintf("the temporary file %s may be left on %s: %v", at.Path(), e.hostName(at.Host), err))
		}
	}
}

func (e *Env) endCopiers(ctx context.Context) {
	for _, text := range e.Steps(stepCopier) {
		uuid, host, _ := strings.Cut(text, " ")
		if e.isFenced(spec.Address(host)) {
			continue
		}
		if h, err := e.Host(ctx, spec.Address(host)); err == nil {
			_ = h.EndCopy(ctx, uuid) // A copier also ends with its connection, and a later one sweeps its file.
		}
	}
}

// EndCopiesInto must succeed before a volume that is no file is deleted through its host h. LVM doesn't see that
// another host has the volume open, whose copy would go on into whichever volume gets the extents next.
func (e *Env) EndCopiesInto(ctx context.Context, h disk.Host, at disk.Ref) error {
	for _, into := range e.written() {
		if into.Host == at.Host || into.Path() != at.Path() {
			continue
		}
		other, err := e.Host(ctx, into.Host)
		if err == nil {
			err = into.EndCopy(ctx, other)
		}
		if err != nil { // The cause isn't wrapped, so that the trash waits for that host, and not the operation.
			return fmt.Errorf("%w: %s may still be copying into it: %v", disk.ErrUnread, e.hostName(into.Host), err)
		}
	}
	return at.EndCopy(ctx, h)
}
