package conformance

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkLoad fills larger volumes from a qcow2 file that the host has written.
func (p poolSuite) checkLoad(t *testing.T) {
	ctx, data := t.Context(), withHole(extent)
	raw, copied := p.createWith(t, p.LocalPool, volumeName("disk"), data), p.create(t, p.LocalPool, "qcow2", extent)
	must(t, p.a.CopyVolume(ctx, uuid.NewString(), hypervisor.VolumeCopy{
		From: contentOf(raw), To: contentOf(copied),
	}, nil))
	var file bytes.Buffer
	must(t, p.a.DownloadVolume(ctx, p.LocalPool, copied.Name, &file, nil))
	load := func(to hypervisor.Volume, room int64, damage error) error {
		read := func(_ context.Context, use func(io.Reader) error) error {
			return cmp.Or(use(bytes.NewReader(file.Bytes())), damage)
		}
		return p.a.LoadCopies(ctx, uuid.NewString(),
			hypervisor.LoadRequest{Copies: []hypervisor.StoredCopy{read, read}, To: contentOf(to), Room: room}, nil)
	}
	to, damage := p.createDirty(t, 2*extent), errors.New("damaged")
	wantErr(t, "load without room", load(to, 1, nil), hypervisor.ErrNoSpace)
	must(t, load(to, extent/4, nil))
	if p.Compare == nil && file.Len() < extent/4 { // A simulated file has only the blocks that guests have written.
		data = nil
	}
	p.wantContent(t, p.a, to, data)
	if err := load(to, 0, damage); !errors.Is(err, damage) || errors.Is(err, hypervisor.ErrUnknown) {
		t.Errorf("the error of a damaged copy has become %v", err)
	}
}
