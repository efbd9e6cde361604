package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// transfer is one call of Run.
type transfer struct {
	*Env
	Request
	route   Route
	used    bool    // a host may have written to the target
	batches []batch // nil unless a host merges the parts of a backup in several
}

// Run makes a copy, and verifies it. If a pool lacks room, the error wraps hypervisor.ErrNoSpace. After an error that
// isn't a host's answer, a host may still write to the target until CleanUp, so the next try needs another name.
func (e *Env) Run(ctx context.Context, req Request) error {
	facts := req.facts()
	t := &transfer{Env: e, Request: req, route: Choose(facts)}
	if t.isLoaded() {
		return nil
	}
	last := t.lastBookmark()
	if err := t.planBatches(ctx); err != nil {
		return err
	}
	t.used = last.Used
	if last.At != (hypervisor.Bookmark{}) || last.Merged > 0 && t.batches == nil {
		t.route, t.batches = Route{Carrier: Load}, nil
	}
	if facts.Reach == TargetHost {
		t.From.Files = slices.Clone(t.From.Files)
		for i := range t.From.Files {
			t.From.Files[i].At.Host = t.To.Host
		}
	}
	if err := t.prepare(ctx); err != nil {
		return err
	}
	size, err := t.createTarget(ctx)
	if err != nil {
		return err
	}
	if err = t.fill(ctx); t.mayLoadAfter(err) {
		t.Warn(Detour("its host has failed to merge the files: " + err.Error()).Warning(t.From.Name))
		t.used = true
		err = t.load(ctx)
	}
	if err == nil && size < t.Bytes {
		err = t.grow(ctx)
	}
	if err != nil || !t.Resumable {
		return err
	}
	return t.Commit(ctx, stepLoaded+t.To.Name+" ")
}

func (t *transfer) grow(ctx context.Context) error {
	h, err := t.Pool(ctx, t.To.Host, t.To.Pool)
	if err != nil {
		return err
	}
	return t.To.Grow(ctx, h, t.Bytes)
}

// prepare checks the room, warns of a detour, and verifies the source, which can take hours.
func (t *transfer) prepare(ctx context.Context) error {
	roomErr := t.checkRoom(ctx)
	if errors.Is(roomErr, hypervisor.ErrNoSpace) {
		return roomErr
	}
	if why := t.detourOn(t.route); why != "" {
		t.Warn(why.Warning(t.From.Name))
	}
	return cmp.Or(t.verifySource(ctx), roomErr) // A damaged source can't be measured either.
}

// mayLoadAfter reports whether a host has given up a merge of increments that the controller could do instead.
func (t *transfer) mayLoadAfter(err error) bool {
	gaveUp := errors.Is(err, hypervisor.ErrRefused) || errors.Is(err, hypervisor.ErrAborted) ||
		errors.Is(err, hypervisor.ErrUnsupported)
	return gaveUp && !hypervisor.IsUnanswered(err) && len(t.From.Stored) > 1 && !t.readsStored()
}

func (t *transfer) readsStored() bool { return t.route.Carrier == Load || t.route.Carrier == Upload }

// diskBytes returns the size of the source's disk. QEMU rounds the length of a raw file up to a sector.
func (t *transfer) diskBytes() int64 { return (t.From.top().Bytes + 511) &^ 511 }

// createTarget returns the size that it has given the target.
func (t *transfer) createTarget(ctx context.Context) (int64, error) {
	like := hypervisor.Volume{Format: t.Format, Bytes: t.diskBytes()}
	if t.route.KeepsBytes() && disk.AreFiles(t.To.Pool) {
		like.Bytes, like.BackingPath = t.From.top().Bytes, t.From.top().BackingPath
	}
	if !disk.TraitsOf(t.To.Pool).Grows {
		like.Bytes = max(like.Bytes, t.Bytes)
	}
	if t.Request.Create == nil {
		return like.Bytes, nil
	}
	err := t.Request.Create(ctx, t.To, like)
	if errors.Is(err, hypervisor.ErrExists) && t.Resumable { // It has only what it is to get.
		t.used, err = t.used || t.route.Convert, nil
	}
	return like.Bytes, err
}

// fill takes the legs of the route.
func (t *transfer) fill(ctx context.Context) error {
	if t.route.Carrier == Load {
		err := t.load(ctx)
		if !errors.Is(err, hypervisor.ErrUnsupported) {
			return err
		}
		t.Warn("the restore takes room for the backup's files on the host: " + err.Error())
		facts := t.facts()
		facts.MayLoad = false
		t.route = Choose(facts)
		if err := t.checkRoom(ctx); err != nil {
			return err
		}
	}
	if t.route.Pack || t.route.Convert && t.route.Carrier != NoCarrier {
		defer t.CleanUp(ctx)
	}
	if t.batches != nil {
		return t.mergeBatches(ctx)
	}
	files := t.From.Files
	if t.route.Pack {
		packed, err := t.pack(ctx)
		if err != nil {
			return err
		}
		files = []File{packed}
	}
	if !t.route.Convert {
		if t.Resumable {
			if err := t.Commit(ctx, stepCarrying+t.To.Name+" "); err != nil {
				return err
			}
		}
		return t.carry(ctx, files, 0, t.To)
	}
	return t.merge(ctx, files, batch{end: max(len(files), len(t.From.Stored))})
}

// merge converts a batch of the files into the target. It first carries them to its host, if they aren't there.
func (t *transfer) merge(ctx context.Context, files []File, b batch) error {
	to := t.To
	if t.route.Carrier == NoCarrier {
		to.Host = files[0].At.Host
		return t.convert(ctx, files[b.first:b.end], to, t.Format, b.onto)
	}
	arrived := make([]File, b.end-b.first)
	for i := range arrived {
		var err error
		arrived[i], err = t.createTemporary(ctx, to, t.diskBytes())
		if err == nil {
			err = t.carry(ctx, files, b.first+i, arrived[i].At)
		}
		if err != nil {
			return err
		}
	}
	return t.convert(ctx, arrived, to, t.Format, b.onto)
}

// pack copies the source into a temporary file on its host.
func (t *transfer) pack(ctx context.Context) (File, error) {
	packed, err := t.createTemporary(ctx, t.From.Files[0].At, t.diskBytes())
	if err != nil {
		return File{}, err
	}
	return packed, t.convert(ctx, t.From.Files, packed.At, packed.Format, hypervisor.Range{})
}

// convert has the host of a volume fill it from files that this host reaches, and compare the two.
func (t *transfer) convert(ctx context.Context, files []File, to disk.Ref, format string, onto hypervisor.Range) error {
	c := hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: files[0].At.Path(), Format: files[0].Format},
		To:   hypervisor.Content{Path: to.Path(), Format: format}, Bytes: t.diskBytes(),
	}
	if t.Resumable { // If this process leads once the host has the target open, the next leader ends the copy first.
		c.Onto, c.MayWrite = onto, t.CheckLeader
	}
	for _, f := range files[1:] {
		c.Below = append(c.Below, f.At.Path())
	}
	if _, err := t.Pool(ctx, to.Host, files[0].At.Pool); err != nil {
		return err
	}
	h, err := t.beginWriting(ctx, to)
	if err != nil {
		return err
	}
	return h.CopyVolume(ctx, to.Copier(), c, t.copyProgress("copying", t.From.Name))
}

// Compress has a host fill an existing qcow2 file with the compressed twin of another that it reaches, for a disk of
// that many bytes. The caller watches the pool's room.
func (e *Env) Compress(ctx context.Context, from, to disk.Ref, name string, bytes int64, isFull bool) error {
	h, err := e.Pool(ctx, to.Host, to.Pool)
	if err == nil {
		err = e.commitCopiers(ctx, to.Host)
	}
	if err != nil {
		return err
	}
	return h.CopyVolume(ctx, e.Copier, hypervisor.VolumeCopy{
		From:  hypervisor.Content{Path: from.Path(), Format: disk.CopyFormat},
		To:    hypervisor.Content{Path: to.Path(), Format: disk.CopyFormat},
		Bytes: bytes, Compress: true, Full: isFull, BytesPerSecond: e.BytesPerSecond,
	}, e.copyProgress("compressing", name))
}
