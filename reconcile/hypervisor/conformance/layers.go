package conformance

import (
	"context"
	"path"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const layerBytes = 4 * mib

// createLayer creates an empty qcow2 file. backing is another one, or "".
func (s *suite) createLayer(t *testing.T, host hypervisor.Host, backing string, bytes int64) string {
	t.Helper()
	return s.createVolume(t, host, s.LocalPool, hypervisor.VolumeSpec{
		Name: volumeName("layer.qcow2"), Format: "qcow2", Bytes: bytes, BackingPath: backing, BackingFormat: "qcow2",
	}).Path
}

// wantMark checks whether a disk of a domain can be copied since a mark.
func wantMark(t *testing.T, host hypervisor.Host, id, disk, mark string, want bool) {
	t.Helper()
	changes, err := host.MeasureChanges(t.Context(), hypervisor.OfDomain(id),
		[]hypervisor.DiskCopy{{Path: disk, Since: mark}})
	must(t, err)
	if _, has := changes[disk]; has != want {
		t.Errorf("%s has the mark %s: %v, want %v", disk, mark, has, want)
	}
}

// wantDisks checks that a domain has these disks, now and at its next start, and that they don't count as edits.
func wantDisks(t *testing.T, host hypervisor.Host, id string, want ...string) {
	t.Helper()
	d, err := host.GetDomain(t.Context(), id)
	must(t, err)
	if !slices.Equal(d.Disks, want) || d.Next != nil || len(d.Edits) > 0 {
		t.Errorf("it has %v, next %+v and the edits %+v; want %v", d.Disks, d.Next, d.Edits, want)
	}
}

// testMergeLayer merges a larger copy of a disk into a marked base.
func testMergeLayer(t *testing.T, s *suite) {
	if !s.hasBackupJobs(t) {
		t.Skip("the host has no marks")
	}
	ctx, mark := t.Context(), hypervisor.MarkPrefix+"a"
	data := s.createFilledVolume(t, layerBytes).Path
	l := hypervisor.Layer{Base: s.createLayer(t, s.a, "", mib), Top: s.createLayer(t, s.a, "", layerBytes)}
	def := s.defineDomain(t, hypervisor.Disk{Path: l.Base, Format: "qcow2", Role: hypervisor.DiskRoot})
	must(t, s.a.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: data, Format: "raw"}, To: hypervisor.Content{Path: l.Top, Format: "qcow2"},
	}, nil))
	missing := path.Join(s.LocalPool.Path, volumeName("missing.qcow2"))
	for _, broken := range []hypervisor.Layer{{Base: missing, Top: l.Top}, {Base: l.Base, Top: missing}} {
		wantErr(t, "merge without a file", s.a.MergeLayer(ctx, def.UUID, broken, nil), hypervisor.ErrNotFound)
	}
	wantErr(t, "mark a missing file", s.a.MarkFile(ctx, def.UUID, missing, mark), hypervisor.ErrNotFound)
	for range 2 {
		must(t, s.a.MarkFile(ctx, def.UUID, l.Base, mark))
	}
	wantMark(t, s.a, def.UUID, l.Base, mark, true)
	for range 2 {
		must(t, s.a.MergeLayer(ctx, def.UUID, l, nil))
	}
	wantMark(t, s.a, def.UUID, l.Base, mark, false)
	if v, err := s.a.GetVolume(ctx, s.LocalPool, path.Base(l.Base)); err != nil || v.Bytes != layerBytes {
		t.Errorf("the base has %d bytes: %v", v.Bytes, err)
	}
	if s.Compare != nil {
		s.Compare(t, l.Base, l.Top)
	}
	must(t, s.a.StartDomain(ctx, def.UUID))
	wantErr(t, "merge into a guest's disk", s.a.MergeLayer(ctx, def.UUID, l, nil), hypervisor.ErrLocked)
}

// testLayers lays files over two of three disks, and commits one while the guest runs and one while it is off.
func testLayers(t *testing.T, s *suite) {
	if !s.hasBackupJobs(t) {
		t.Skip("the host has no marks")
	}
	ctx := t.Context()
	const before, between = hypervisor.MarkPrefix + "a", hypervisor.MarkPrefix + "b"
	var layers []hypervisor.Layer
	for range 2 {
		base := s.createLayer(t, s.a, "", layerBytes)
		layers = append(layers, hypervisor.Layer{Base: base, Top: s.createLayer(t, s.a, base, layerBytes)})
	}
	root, data, swap := layers[0], layers[1], s.createFilledVolume(t, mib).Path
	id := s.defineDomain(t, hypervisor.Disk{Path: root.Base, Format: "qcow2", Role: hypervisor.DiskRoot},
		hypervisor.Disk{Path: data.Base, Format: "qcow2", Role: hypervisor.DiskEphemeral},
		hypervisor.Disk{Path: swap, Format: "raw", Role: hypervisor.DiskSwap}).UUID
	must(t, s.a.MarkFile(ctx, id, root.Base, before))
	wantErr(t, "add layers while it is off", s.a.AddLayers(ctx, id, layers), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, id))
	missing := hypervisor.Layer{Base: data.Base, Top: data.Top + ".missing"}
	wantErr(t, "add a missing layer", s.a.AddLayers(ctx, id, []hypervisor.Layer{root, missing}), hypervisor.ErrNotFound)
	wantErr(t, "add another disk's layer", s.a.AddLayers(ctx, id, []hypervisor.Layer{{Base: root.Base, Top: data.Top}}),
		hypervisor.ErrRefused)
	wantDisks(t, s.a, id, root.Base, data.Base, swap)
	for range 2 {
		must(t, s.a.AddLayers(ctx, id, layers))
	}
	wantDisks(t, s.a, id, root.Top, data.Top, swap)
	wantMark(t, s.a, id, root.Top, before, true)
	_, err := s.a.BackUpDisks(ctx, hypervisor.OfDomain(id), []hypervisor.DiskCopy{
		{Path: root.Top, To: s.createLayer(t, s.a, "", layerBytes)},
		{Path: data.Top, To: s.createLayer(t, s.a, "", layerBytes)},
	}, between, nil)
	must(t, err)
	for range 2 {
		must(t, s.a.CommitLayer(ctx, id, root, nil))
	}
	wantDisks(t, s.a, id, root.Base, data.Top, swap)
	wantMark(t, s.a, id, root.Base, before, true)
	wantMark(t, s.a, id, root.Base, between, true)
	must(t, s.a.SaveDomain(ctx, id))
	wantErr(t, "commit under a managed save", s.a.CommitLayer(ctx, id, data, nil), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, id))
	must(t, s.a.DestroyDomain(ctx, id))
	for range 2 {
		must(t, s.a.CommitLayer(ctx, id, data, nil))
	}
	wantDisks(t, s.a, id, root.Base, data.Base, swap)
	wantMark(t, s.a, id, data.Base, between, true)
	wantErr(t, "commit a stranger", s.a.CommitLayer(ctx, id, hypervisor.Layer{Base: root.Top, Top: data.Top}, nil),
		hypervisor.ErrNotFound)
}

// testBases lays two overlays over a marked disk, and merges them from the bottom: while the guest runs, and while it
// is off.
func testBases(t *testing.T, s *suite) {
	if !s.hasBackupJobs(t) {
		t.Skip("the host has no marks")
	}
	ctx, mark := t.Context(), hypervisor.MarkPrefix+"a"
	base := s.createLayer(t, s.a, "", layerBytes)
	id := s.defineDomain(t, hypervisor.Disk{Path: base, Format: "qcow2", Role: hypervisor.DiskRoot}).UUID
	must(t, s.a.MarkFile(ctx, id, base, mark))
	overlay := func(below string) string {
		top := s.createLayer(t, s.a, below, layerBytes)
		_, err := s.a.SnapshotDisks(ctx, hypervisor.OfDomain(id), []hypervisor.DiskCopy{{Path: below, To: top, Overlays: true}}, nil)
		must(t, err)
		wantDisks(t, s.a, id, top)
		wantMark(t, s.a, id, top, mark, true)
		return top
	}
	lone := hypervisor.Owner{UUID: uuid.NewString(), Lone: &hypervisor.Content{Path: s.createLayer(t, s.a, "", layerBytes), Format: "qcow2"}}
	must(t, s.a.MarkFile(ctx, lone.UUID, lone.Lone.Path, mark))
	over := hypervisor.Disk{Path: s.createLayer(t, s.a, lone.Lone.Path, layerBytes), Format: "qcow2", Role: hypervisor.DiskRoot}
	_, err := s.a.SnapshotDisks(ctx, lone, []hypervisor.DiskCopy{{Path: lone.Lone.Path, To: over.Path, Overlays: true}}, nil)
	must(t, err)
	wantMark(t, s.a, s.defineDomain(t, over).UUID, over.Path, mark, true)
	for _, power := range []func(context.Context, string) error{s.a.StartDomain, s.a.DestroyDomain} {
		must(t, power(ctx, id))
		middle := overlay(base)
		top := overlay(middle)
		must(t, s.a.FillBase(ctx, id, hypervisor.Layer{Base: base, Top: middle}, top, nil))
		if v, err := s.a.GetVolume(ctx, s.LocalPool, path.Base(top)); err != nil || v.BackingPath != base {
			t.Errorf("the topmost file stands on %q: %v", v.BackingPath, err)
		}
		last := hypervisor.Layer{Base: base, Top: top}
		must(t, s.a.FillBase(ctx, id, last, "", nil))
		wantDisks(t, s.a, id, top)
		must(t, s.a.CommitLayer(ctx, id, last, nil))
		wantDisks(t, s.a, id, base)
		wantMark(t, s.a, id, base, mark, true)
	}

	must(t, s.a.StartDomain(ctx, id))
	top := overlay(base)
	must(t, s.a.ResizeDisk(ctx, id, top, 2*layerBytes))
	wantMark(t, s.a, id, top, mark, false)
}

// testMigrateLayers moves a guest from a layer to a marked layer over another base.
func testMigrateLayers(t *testing.T, s *suite) {
	if !s.hasBackupJobs(t) {
		t.Skip("the host has no marks")
	}
	ctx, mark := t.Context(), hypervisor.MarkPrefix+"back"
	from := hypervisor.Layer{Base: s.createLayer(t, s.a, s.createLayer(t, s.a, "", layerBytes), layerBytes)}
	to := hypervisor.Layer{Base: s.createLayer(t, s.b, "", layerBytes)}
	from.Top, to.Top = s.createLayer(t, s.a, from.Base, layerBytes), s.createLayer(t, s.b, to.Base, layerBytes)
	def := s.startGuest(t, hypervisor.Disk{Path: from.Base, Format: "qcow2", Role: hypervisor.DiskRoot})
	must(t, s.a.AddLayers(ctx, def.UUID, []hypervisor.Layer{from}))
	must(t, s.b.MarkFile(ctx, def.UUID, to.Top, mark))
	req := s.migrateRequest(t, def)
	req.CopyDisks, req.Renames = []string{from.Top}, []hypervisor.DiskRename{{From: from.Top, To: to.Top}}
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	wantDisks(t, s.b, def.UUID, to.Top)
	must(t, s.b.CommitLayer(ctx, def.UUID, to, nil))
	must(t, s.a.MergeLayer(ctx, def.UUID, from, nil))
	must(t, s.b.DeleteVolume(ctx, s.LocalPool, path.Base(to.Top)))
	must(t, s.b.DestroyDomain(ctx, def.UUID))
	must(t, s.b.StartDomain(ctx, def.UUID))
	wantDisks(t, s.b, def.UUID, to.Base)
	wantMark(t, s.b, def.UUID, to.Base, mark, true)
}
