package sim

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (g writer) overlay(h hypervisor.Host, name, base string) hypervisor.Layer {
	g.Helper()
	v, err := h.CreateVolume(g.Context(), localPool, hypervisor.VolumeSpec{
		Name: name, Format: "qcow2", Bytes: 1 << 16, BackingPath: base, BackingFormat: "qcow2",
	})
	must(g.T, err)
	return hypervisor.Layer{Base: base, Top: v.Path}
}

// backUp copies the changes of a disk into a file with the name of the new mark, and says whether it could.
func (g writer) backUp(h hypervisor.Host, disk, since, mark string) (copied string, incremental bool) {
	g.Helper()
	copied = g.create(h, mark, "qcow2")
	disks := []hypervisor.DiskCopy{{Path: disk, To: copied, Since: since}}
	done, err := h.BackUpDisks(g.Context(), hypervisor.OfDomain(g.uuid), disks, mark, nil)
	must(g.T, err)
	return copied, done.Incremental[0]
}

// unmerged returns a base with the values 1 and 2, and a layer with 3 and 6.
func (g writer) unmerged() (l hypervisor.Layer) {
	l.Base, _ = g.backUp(g.h, g.disk, "", "first")
	g.write(3)
	g.write(6)
	l.Top, _ = g.backUp(g.h, g.disk, "first", "second")
	return l
}

func TestMergeThatBreaksOffLeavesHalfAndCanBeRepeated(t *testing.T) {
	g := newWriter(t, New(Options{}))
	l := g.unmerged()
	g.w.Inject(Fault{Kind: Break, Method: "MergeLayer", Times: 1})
	want(t, "broken merge", g.h.MergeLayer(t.Context(), g.uuid, l, nil), hypervisor.ErrAborted)
	g.holds("a1", l.Base, 1, 2, 3)
	must(t, g.h.MergeLayer(t.Context(), g.uuid, l, nil))
	g.holds("a1", l.Base, 1, 2, 3, 6)
	g.holds("a1", l.Top, 3, 6)
	l.Base = g.disk
	want(t, "merge into a guest's disk", g.h.MergeLayer(t.Context(), g.uuid, l, nil), hypervisor.ErrLocked)
}

func TestAbandonedMergeGoesOnUntilItIsEnded(t *testing.T) {
	for _, ended := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newWriter(t, New(Options{UploadSpeed: 1 << 10}))
			defer g.w.Close()
			l := g.unmerged()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			want(t, "abandoned merge", g.h.MergeLayer(ctx, g.uuid, l, nil), hypervisor.ErrUnknown)
			other, err := g.w.DefineForeign("a1", "other", l.Base)
			must(t, err)
			want(t, "start on its base", g.h.StartDomain(t.Context(), other), hypervisor.ErrLocked)
			values := []uint32{1, 2, 3, 6}
			if ended {
				must(t, g.h.EndCopy(t.Context(), g.uuid))
				values = values[:3]
			}
			time.Sleep(time.Hour)
			g.holds("a1", l.Base, values...)
			must(t, g.h.StartDomain(t.Context(), other))
		})
	}
}

func TestMarksFollowLayersToAnotherHost(t *testing.T) {
	g, ctx := newWriter(t, New(Options{})), t.Context()
	g.w.UseExactMarks()
	g.backUp(g.h, g.disk, "", "first")
	g.write(3)
	here := g.overlay(g.h, "layer", g.disk)
	must(t, g.h.AddLayers(ctx, g.uuid, []hypervisor.Layer{here}))
	g.write(4)
	changes, _ := g.backUp(g.h, here.Top, "first", "second")
	g.holds("a1", changes, 3, 4)
	g.holds("a1", here.Base, 1, 2, 3)

	b := open(t, g.w, "b1")
	there := g.overlay(b, "layer", g.create(b, "base", "qcow2"))
	must(t, b.MarkFile(ctx, g.uuid, there.Top, "back"))
	must(t, g.h.Migrate(ctx, g.uuid, hypervisor.MigrateRequest{
		Dest: hypervisor.Target{URI: "sim://b1"}, CopyDisks: []string{here.Top},
	}, nil))
	must(t, b.CommitLayer(ctx, g.uuid, there, nil))
	_, err := g.w.WriteDisk("b1", g.uuid, 0, 5)
	must(t, err)
	g.holds("b1", there.Base, 4, 5)
	if _, incremental := g.backUp(b, there.Base, "back", "third"); !incremental {
		t.Error("the commit lost the mark")
	}
	if found := g.w.Truth().Violations; len(found) > 0 {
		t.Errorf("violations: %v", found)
	}
	g.w.SetCondition("b1", Down)
	g.w.SetCondition("b1", Up)
	if _, incremental := g.backUp(b, there.Base, "third", "fourth"); incremental {
		t.Error("a mark survived a crash")
	}
}
