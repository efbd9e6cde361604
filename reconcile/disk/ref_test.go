package disk

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestPoolTypeChoosesTheBackend(t *testing.T) {
	for kind, want := range map[spec.PoolType]error{"": nil, spec.PoolDir: nil, "tape": hypervisor.ErrUnsupported} {
		ctx, h := t.Context(), sim.New(sim.Options{}).OpenDirect("a")
		pool := state.NewPool(spec.Pool{Type: kind, Path: "/p"})
		at := At("host.a", pool, "/p/v.img")
		if at.RecordedPool() != pool || TraitsOf(at.Pool) != kind.Traits() {
			t.Errorf("type %q: %v has lost the type", kind, at)
		}
		if _, err := h.EnsurePool(ctx, at.Pool); err != nil {
			t.Fatal(err)
		}
		var content strings.Builder
		_, err := at.Create(ctx, h, FileFormat, 3)
		for call, err := range []error{
			err,
			at.WriteFile(ctx, h, io.NewSectionReader(strings.NewReader("old"), 0, 3)),
			at.Upload(ctx, h, strings.NewReader("new"), 3, nil),
			at.Download(ctx, h, &content, nil),
			at.Grow(ctx, h, 512),
		} {
			if !errors.Is(err, want) {
				t.Errorf("type %q, call %d: got %v, want %v", kind, call, err, want)
			}
		}
		if want == nil && content.String() != "new" {
			t.Errorf("type %q: read %q", kind, content.String())
		}
	}
}

func TestBackingFileKeepsItsPool(t *testing.T) {
	at := At("host.a", state.Pool{Path: "/p/", Shared: true}, "/p/top")
	for file, want := range map[string]hypervisor.Pool{"/p/base": at.Pool, "/p/q/base": {Path: "/p/q"}} {
		if got := at.Backing(hypervisor.Volume{BackingPath: file}); got != Named("host.a", want, "base") {
			t.Errorf("%s is at %v, want pool %v", file, got, want)
		}
	}
}
