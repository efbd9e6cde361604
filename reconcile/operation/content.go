package operation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// content is a volume and its format.
type content struct {
	disk.Ref
	format string
}

// renameTo returns the change that gives a domain the disk to in place of a volume.
func renameTo(from string, to state.Disk) hypervisor.DiskRename {
	rename := hypervisor.DiskRename{From: from, To: to.Path}
	if !hypervisor.TypeOf(from).Traits().Files || !hypervisor.TypeOf(to.Path).Traits().Files {
		rename.Format = to.Format
	}
	return rename
}

// copyContent creates a volume of at least bytes, with the content of one that nothing writes to, and depending on no
// other. The two may differ in host, type of pool and format. The caller commits the new name first, and deletes the
// volume after a failure.
func (r *Runner) copyContent(ctx context.Context, from, to content, bytes int64) error {
	if from.Pool.Shared {
		from.Host = to.Host
	}
	v, err := r.readFile(ctx, from.Ref)
	if err != nil {
		return err
	}
	return r.copySized(ctx, from, to, (disk.Unmask(v, from.format).Bytes+511)&^511, bytes)
}

// copySized is copyContent for a source whose size is known. No host tells that of an instant snapshot.
func (r *Runner) copySized(ctx context.Context, from, to content, size, bytes int64) error {
	return r.createFilled(ctx, to, size, bytes, func() error { return r.fillContent(ctx, from, to) })
}

// createFilled creates a volume, has it filled with a disk of that size, and gives it at least bytes.
func (r *Runner) createFilled(ctx context.Context, to content, size, bytes int64, fill func() error) error {
	if !disk.TraitsOf(to.Pool).Grows {
		size = max(size, bytes)
	}
	if err := r.createEmpty(ctx, to.Ref, to.format, size); err != nil {
		return err
	}
	if err := fill(); err != nil || size >= bytes {
		return err
	}
	h, err := r.storageHostFor(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	return to.Grow(ctx, h, bytes)
}

// fillContent is copyContent for a volume that exists. The data stays on one host if that reaches both pools.
func (r *Runner) fillContent(ctx context.Context, from, to content) error {
	if from.Pool.Shared {
		from.Host = to.Host
	} else if to.Pool.Shared {
		to.Host = from.Host
	}
	if from.Host == to.Host {
		return r.convert(ctx, from, to)
	}
	defer r.endConversions(ctx)
	v, err := r.readFile(ctx, from.Ref)
	if v = disk.Unmask(v, from.format); err != nil {
		return err
	}
	if v.BackingPath != "" || from.format != to.format && to.format == disk.CopyFormat {
		flat, err := r.createStage(ctx, from.Ref, v.Bytes)
		if err == nil {
			err = r.convert(ctx, from, flat)
		}
		if err == nil {
			v, err = r.readFile(ctx, flat.Ref)
		}
		if from = flat; err != nil {
			return err
		}
	}
	if from.format == to.format && disk.AreFiles(from.Pool, to.Pool) && r.op.SourceSnapshot() != nil &&
		r.env.Record.State().Level >= state.LevelRealSize {
		return r.sendStored(ctx, from.Ref, to.Ref)
	}
	if from.format == to.format {
		return r.streamFile(ctx, from.Ref, to.Ref, v)
	}
	stage, err := r.createStage(ctx, to.Ref, v.Bytes)
	if err == nil {
		err = r.streamFile(ctx, from.Ref, stage.Ref, v)
	}
	if err != nil {
		return err
	}
	return r.convert(ctx, stage, to)
}

// convert has one host copy between two of its volumes.
func (r *Runner) convert(ctx context.Context, from, to content) error {
	if _, err := r.storageHostFor(ctx, to.Host, from.Pool); err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, to.Host, to.Pool)
	if err == nil {
		err = r.commitConversion(ctx, to.Ref)
	}
	if err != nil {
		return err
	}
	source := hypervisor.Content{Path: from.Path(), Format: from.format}
	return to.CopyFrom(ctx, h, source, to.format, r.transferProgress("copying "+from.Name))
}

// stepConvertingPrefix is followed by a disk.Ref in JSON: a volume that its host may be copying into, or a temporary
// file that may exist.
const stepConvertingPrefix = "converting "

func (r *Runner) commitConversion(ctx context.Context, at disk.Ref) error {
	text, _ := json.Marshal(conversion{at.Host, at.RecordedPool(), at.Name})
	return r.commitOnce(ctx, stepConvertingPrefix+string(text))
}

// conversion is the stored form of a disk.Ref.
type conversion struct {
	Host spec.Address `json:"host"`
	Pool state.Pool   `json:"pool"`
	Name string       `json:"name"`
}

// createStage creates a temporary file on the host of a volume.
func (r *Runner) createStage(ctx context.Context, near disk.Ref, bytes int64) (content, error) {
	stage := content{near.FileBeside("np-" + newToken() + ".layer"), disk.CopyFormat}
	if err := r.commitConversion(ctx, stage.Ref); err != nil {
		return stage, err
	}
	return stage, r.createEmpty(ctx, stage.Ref, stage.format, bytes)
}

// conversions returns what commitConversion has committed for hosts that aren't fenced, newest first.
func (r *Runner) conversions() (all []disk.Ref) {
	for _, text := range slices.Backward(r.journal().StepsWith(stepConvertingPrefix)) {
		var c conversion
		if json.Unmarshal([]byte(text), &c) == nil && !r.isFenced(c.Host) {
			all = append(all, disk.At(c.Host, c.Pool, c.Name))
		}
	}
	return all
}

// endCopiesInto must succeed before a volume is deleted through its host h. LVM doesn't see that another host has the
// volume open, whose copy would go on into whichever volume gets the extents next.
func (r *Runner) endCopiesInto(ctx context.Context, h hypervisor.Host, at disk.Ref) error {
	for _, into := range r.conversions() {
		if into.Host == at.Host || into.Path() != at.Path() {
			continue
		}
		other, err := r.claimedHost(ctx, into.Host)
		if err == nil {
			err = into.EndCopy(ctx, other)
		}
		if err != nil { // The cause isn't wrapped, so that the trash waits for that host, and not the operation.
			return fmt.Errorf("%w: %s may still be copying into it: %v", disk.ErrUnread, r.hostName(into.Host), err)
		}
	}
	return at.EndCopy(ctx, h)
}

// endConversions ends the copies of this and earlier runs, and deletes their temporary files. It waits for no host.
func (r *Runner) endConversions(ctx context.Context) {
	r.endCopiers(ctx)
	for _, at := range r.conversions() {
		h, err := r.storageHostFor(ctx, at.Host, at.Pool)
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
			r.warn(fmt.Sprintf("the temporary file %s may be left on %s: %v", at.Path(), r.hostName(at.Host), err))
		}
	}
}
