package sim

import (
	"bytes"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// writer is a running guest on host a1 whose disk is an overlay. Its backing file has the value 1, and it has written 2.
type writer struct {
	*testing.T
	w          *World
	h          hypervisor.Host
	uuid, disk string
}

func newWriter(t *testing.T, w *World) writer {
	g := writer{T: t, w: w, h: open(t, w, "a1")}
	var err error
	g.uuid, err = w.DefineForeign("a1", "web", g.create(g.h, "web.qcow2", "qcow2"))
	must(t, err)
	must(t, g.h.StartDomain(t.Context(), g.uuid))
	g.write(1)
	overlays, err := w.SnapshotDisks("a1", g.uuid, "top")
	must(t, err)
	g.disk = overlays[0].To
	g.write(2)
	return g
}

func (g writer) create(h hypervisor.Host, name, format string) string {
	g.Helper()
	_, err := h.EnsurePool(g.Context(), localPool)
	must(g.T, err)
	v, err := h.CreateVolume(g.Context(), localPool, hypervisor.VolumeSpec{Name: name, Format: format, Bytes: 1 << 16})
	must(g.T, err)
	return v.Path
}

func (g writer) write(value uint32) {
	g.Helper()
	_, err := g.w.WriteDisk("a1", g.uuid, 0, value)
	must(g.T, err)
}

func (g writer) holds(host, file string, values ...uint32) {
	g.Helper()
	var want Data
	for _, value := range values {
		want = want.With(value)
	}
	if got, err := g.w.ReadFile(host, file); got != want || err != nil {
		g.Errorf("%s on %s holds %v (%v), want %v", file, host, got, err, want)
	}
}

func TestDataFollowsChainsAndSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	w, err := Open(dir, Options{})
	must(t, err)
	g := newWriter(t, w)
	must(t, w.Close())
	g.w, err = Open(dir, Options{})
	must(t, err)
	defer g.w.Close()
	base := localPool.Path + "/web.qcow2"
	g.holds("a1", base, 1)
	g.holds("a1", g.disk, 1, 2)
	must(t, g.w.CommitDisk("a1", g.uuid, g.disk))
	g.write(3)
	g.holds("a1", base, 1, 2, 3)
	must(t, g.w.OpenDirect("a1").DestroyDomain(t.Context(), g.uuid))
	_, err = g.w.WriteDisk("a1", g.uuid, 0, 4)
	want(t, "write while off", err, hypervisor.ErrState)
	if data, err := g.w.ReadDisk("a1", g.uuid, 0); data != (Data{0, 1, 2, 3}) || err != nil {
		t.Errorf("it would see %v, %v", data, err)
	}
}

func TestDataIsCopiedMirroredAndMigrated(t *testing.T) {
	g, ctx := newWriter(t, New(Options{})), t.Context()
	copied := g.create(g.h, "copy", "qcow2")
	_, err := g.h.CopyDisk(ctx, g.uuid, g.disk, copied, 0, nil)
	must(t, err)
	m := hypervisor.Mirror{From: g.disk, To: g.create(g.h, "mirror", "raw")}
	must(t, g.h.MirrorDisk(ctx, g.uuid, m, nil))
	g.write(3)
	must(t, g.h.PivotDisk(ctx, g.uuid, m))
	g.write(4)
	g.holds("a1", copied, 1, 2)
	g.holds("a1", m.From, 1, 2, 3)

	b := open(t, g.w, "b1")
	for name, format := range map[string]string{"copy": "qcow2", "mirror": "raw"} {
		var file bytes.Buffer
		must(t, g.h.DownloadVolume(ctx, localPool, name, &file, nil))
		g.create(b, name+".sent", format)
		must(t, b.UploadCompared(ctx, localPool, name+".sent", &file, int64(file.Len()), nil))
	}
	g.holds("b1", copied+".sent", 1, 2)
	g.holds("b1", m.To+".sent", 1, 2, 3, 4)

	g.create(b, "mirror", "raw")
	must(t, g.h.Migrate(ctx, g.uuid, hypervisor.MigrateRequest{
		Dest: hypervisor.Target{URI: "sim://b1"}, CopyDisks: []string{m.To},
	}, nil))
	g.holds("b1", m.To, 1, 2, 3, 4)
}

func TestIncrementalBackupHasOnlyNewBlocks(t *testing.T) {
	g, ctx := newWriter(t, New(Options{})), t.Context()
	backUp := func(mark, since string) string {
		to := g.create(g.h, mark, "qcow2")
		_, err := g.h.BackUpDisks(ctx, hypervisor.OfDomain(g.uuid),
			[]hypervisor.DiskCopy{{Path: g.disk, To: to, Since: since}}, mark, nil)
		must(t, err)
		return to
	}
	full := backUp("full", "")
	g.write(3)
	g.write(9) // over 1
	next := backUp("next", "full")
	g.holds("a1", full, 1, 2)
	g.holds("a1", next, 3, 9)
	merged := g.create(g.h, "merged", "qcow2")
	must(t, g.h.CopyVolume(ctx, g.uuid, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: next, Format: "qcow2"}, Below: []string{full},
		To: hypervisor.Content{Path: merged, Format: "qcow2"},
	}, nil))
	g.holds("a1", merged, 2, 3, 9)
}

func TestOtherSpellingsLeadToOneFile(t *testing.T) {
	g, ctx := newWriter(t, New(Options{})), t.Context()
	g.w.Link("a1", "/vms", localPool.Path)
	g.w.Link("a1", localPool.Path+"/golden", "/vms/web.qcow2")
	for _, at := range []string{localPool.Path + "//web.qcow2", "/vms/web.qcow2", "/vms/golden"} {
		g.holds("a1", at, 1)
	}
	list, err := g.h.ListVolumes(ctx, hypervisor.Pool{Path: "/vms"})
	if err != nil || len(list) != 3 || list[0].Path != "/vms/golden" {
		t.Errorf("listed %+v, %v", list, err)
	}
	twin, err := g.w.DefineForeign("a1", "twin", "/vms/web.top")
	must(t, err)
	want(t, "second writer", g.h.StartDomain(ctx, twin), hypervisor.ErrLocked)
	clone, err := g.w.CloneDisk("a1", "clone", "/vms/golden")
	must(t, err)
	must(t, g.h.DeleteVolume(ctx, localPool, "golden"))
	g.holds("a1", "/vms/web.qcow2", 1)
	_, err = g.w.ReadDisk("a1", clone, 0)
	want(t, "clone without its link", err, hypervisor.ErrNotFound)
}

func TestSharedFolderKeepsTheFileInUse(t *testing.T) {
	w := New(Options{})
	g := newWriter(t, w)
	stale := open(t, w, "a0")
	g.create(stale, "web.top", "qcow2")
	w.ShareFolder(localPool.Path)
	g.write(3)
	g.holds("a0", g.disk, 1, 2, 3)
	must(t, stale.DeleteVolume(t.Context(), localPool, "web.top"))
	if v := w.Truth().Violations; len(v) != 1 || v[0].Kind != DiskDeleted {
		t.Errorf("violations = %+v, want a deleted disk", v)
	}
}
