package conformance

import (
	"bytes"
	"path"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// RunPools runs only the checks of Fixture.Pools.
func RunPools(t *testing.T, open func(t *testing.T) Fixture) { Run(t, open, "Pools") }

// extent is the unit in which a volume group allocates by default.
const extent = 4 * mib

// poolSuite checks one pool. What it expects follows from the pool's traits alone. Its volumes are raw in every type of
// pool, so that their content can be compared.
type poolSuite struct {
	*suite
	spec.PoolTraits
	pool hypervisor.Pool
}

func testPools(t *testing.T, s *suite) {
	if len(s.Pools) == 0 {
		t.Skip("the fixture has no pools")
	}
	for _, pool := range s.Pools {
		p := poolSuite{s, pool.Type().Traits(), pool}
		t.Run(path.Base(pool.Path), func(t *testing.T) {
			for _, host := range []hypervisor.Host{s.a, s.b} {
				_, err := host.EnsurePool(t.Context(), pool)
				must(t, err)
			}
			t.Run("Volumes", p.checkLifecycle)
			t.Run("Fill", p.checkFill)
			t.Run("Load", p.checkLoad)
			if p.Clones {
				t.Run("Clone", p.checkClone)
			}
			t.Run("Guest", p.checkGuest)
			t.Run("Snapshots", p.checkSnapshots)
			t.Run("MoveInAndOut", p.checkMoves)
			t.Run("Migrate", p.checkMigration)
		})
	}
}

func (p poolSuite) create(t *testing.T, pool hypervisor.Pool, format string, size int64) hypervisor.Volume {
	t.Helper()
	return p.createVolume(t, p.a, pool,
		hypervisor.VolumeSpec{Name: volumeName("disk"), Format: format, Bytes: size, Unique: true})
}

func (p poolSuite) createWith(t *testing.T, pool hypervisor.Pool, name string, data []byte) hypervisor.Volume {
	t.Helper()
	v := p.createVolume(t, p.a, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: int64(len(data))})
	must(t, p.a.UploadVolume(t.Context(), pool, name, bytes.NewReader(data), int64(len(data)), nil))
	return v
}

// createDirty creates a volume in the pool's format for a copy. Where a new one may hold old data, this one does.
func (p poolSuite) createDirty(t *testing.T, size int) hypervisor.Volume {
	t.Helper()
	if p.Thin {
		return p.create(t, p.pool, p.Format, int64(size))
	}
	return p.createWith(t, p.pool, volumeName("disk"), bytes.Repeat([]byte{0xee}, (size+extent-1)/extent*extent))
}

func contentOf(v hypervisor.Volume) hypervisor.Content {
	return hypervisor.Content{Path: v.Path, Format: v.Format}
}

// withHole returns data whose middle is zero.
func withHole(size int) []byte {
	data := randomBytes(size)
	clear(data[size/8 : size-size/8])
	return data
}

// wantContent checks that a guest would read data from a volume, and zeros after it.
func (p poolSuite) wantContent(t *testing.T, host hypervisor.Host, v hypervisor.Volume, data []byte) {
	t.Helper()
	if v.Format != "raw" {
		raw := p.create(t, p.LocalPool, "raw", v.Bytes)
		must(t, host.CopyVolume(t.Context(), uuid.NewString(), hypervisor.VolumeCopy{
			From: contentOf(v), To: contentOf(raw), Bytes: v.Bytes,
		}, nil))
		v = raw
	}
	pool := p.pool
	if path.Dir(v.Path) != pool.Path {
		pool = p.LocalPool
	}
	var got bytes.Buffer
	must(t, host.DownloadVolume(t.Context(), pool, v.Name, &got, nil))
	if !bytes.Equal(bytes.TrimRight(got.Bytes(), "\x00"), bytes.TrimRight(data, "\x00")) {
		t.Errorf("the %d bytes of %s are not the expected %d and zeros", got.Len(), v.Path, len(data))
	}
}

func (p poolSuite) wantSize(t *testing.T, host hypervisor.Host, name string, size int64) {
	t.Helper()
	if v, err := host.GetVolume(t.Context(), p.pool, name); err != nil || v.Bytes != size {
		t.Errorf("%s has %d bytes (%v), want %d", name, v.Bytes, err, size)
	}
}

// checkLifecycle has the second host of a shared pool see at once what the first has done.
func (p poolSuite) checkLifecycle(t *testing.T) {
	ctx, reader, writer := t.Context(), p.a, p.a
	if p.pool.Shared {
		if reader = p.b; p.Arbitrates {
			writer = p.b
		}
	}
	v, data := p.create(t, p.pool, "raw", extent), withHole(extent)
	must(t, p.a.UploadCompared(ctx, p.pool, v.Name, bytes.NewReader(data), extent, nil))
	_, err := writer.CreateVolume(ctx, p.pool, hypervisor.VolumeSpec{Name: v.Name, Format: "raw", Bytes: extent})
	wantErr(t, "create it again", err, hypervisor.ErrExists)
	listed, err := reader.ListVolumes(ctx, p.pool)
	if !slices.ContainsFunc(listed, func(l hypervisor.Volume) bool {
		return l.Path == path.Join(p.pool.Path, v.Name) && l.Format == "raw" && l.FileBytes == extent
	}) {
		t.Errorf("listed %+v (%v), want %+v", listed, err, v)
	}
	here, err := p.a.StatFiles(ctx, []string{v.Path, v.Path + "-missing"})
	must(t, err)
	there, err := reader.StatFiles(ctx, []string{v.Path})
	if info := here[v.Path]; len(here) != 1 || info != there[v.Path] || info.Changed == 0 ||
		(info.Modified != 0) != p.WriteTimes {
		t.Errorf("it is identified as %v and as %v (%v)", here, there, err)
	}
	if err := p.a.ResizeVolume(ctx, p.pool, v.Name, 3*extent); p.Grows {
		must(t, err)
		wantErr(t, "shrink it", writer.ResizeVolume(ctx, p.pool, v.Name, 2*extent), hypervisor.ErrRefused)
		p.wantSize(t, reader, v.Name, 3*extent)
	} else {
		wantErr(t, "grow it", err, hypervisor.ErrUnsupported)
	}
	p.wantContent(t, reader, v, data)
	must(t, p.a.DeleteVolume(ctx, p.pool, v.Name))
	_, err = reader.GetVolume(ctx, p.pool, v.Name)
	wantErr(t, "read it when it is gone", err, hypervisor.ErrNotFound)
	wantErr(t, "delete it again", writer.DeleteVolume(ctx, p.pool, v.Name), hypervisor.ErrNotFound)
}

// checkFill copies an overlay with its base over a larger volume's old data.
func (p poolSuite) checkFill(t *testing.T) {
	ctx, id, data := t.Context(), uuid.NewString(), withHole(mib)
	base := p.createWith(t, p.LocalPool, volumeName("base"), data)
	overlay := p.createVolume(t, p.a, p.LocalPool, hypervisor.VolumeSpec{
		Name: volumeName("overlay"), Format: "qcow2", Bytes: 2 * mib, BackingPath: base.Path, BackingFormat: "raw",
	})
	v := p.createWith(t, p.pool, volumeName("disk"), randomBytes(extent))
	must(t, p.a.CopyVolume(ctx, id, hypervisor.VolumeCopy{
		From: contentOf(overlay), To: contentOf(v), Bytes: overlay.Bytes,
	}, nil))
	p.wantContent(t, p.a, v, data)
	shrinking := hypervisor.VolumeCopy{From: contentOf(v), To: contentOf(base)}
	wantErr(t, "copy it into a smaller one", p.a.CopyVolume(ctx, id, shrinking, nil), hypervisor.ErrRefused)
	must(t, p.a.CopyVolume(ctx, id, hypervisor.VolumeCopy{To: contentOf(v)}, nil))
	p.wantContent(t, p.a, v, nil)
}

func (p poolSuite) checkClone(t *testing.T) {
	ctx, data := t.Context(), withHole(mib)
	image := p.createWith(t, p.pool, "np-image-"+uuid.NewString(), data)
	if p.pool.Shared {
		p.wantSize(t, p.b, image.Name, mib)
	}
	wanted := hypervisor.VolumeSpec{
		Name: volumeName("root"), Format: p.Format, Bytes: extent, BackingPath: image.Path, BackingFormat: "raw",
	}
	clone := p.createVolume(t, p.a, p.pool, wanted)
	if p.pool.Shared {
		_, err := p.b.CreateVolume(ctx, p.pool, wanted)
		wantErr(t, "clone it again through a host that hasn't seen it", err, hypervisor.ErrExists)
	}
	if !p.Overlays {
		wantErr(t, "delete its parent", p.a.DeleteVolume(ctx, p.pool, image.Name), hypervisor.ErrState)
	}
	p.wantSize(t, p.a, clone.Name, extent)
	p.wantContent(t, p.a, clone, data)
}

func (p poolSuite) diskOn(v hypervisor.Volume, role hypervisor.DiskRole) hypervisor.Disk {
	return hypervisor.Disk{Path: v.Path, Format: v.Format, Role: role, Shared: p.pool.Shared, Slot: 3}
}

func (p poolSuite) wantDisks(t *testing.T, host hypervisor.Host, id string, want ...string) {
	t.Helper()
	if d, err := host.GetDomain(t.Context(), id); err != nil || !slices.Equal(d.Disks, want) {
		t.Errorf("it has the disks %v (%v), want %v", d.Disks, err, want)
	}
}

// checkGuest backs up, restores, copies, plugs and grows the disks of a guest.
func (p poolSuite) checkGuest(t *testing.T) {
	ctx, data := t.Context(), withHole(extent)
	root := p.createWith(t, p.pool, volumeName("root"), data)
	backup := p.create(t, p.LocalPool, "qcow2", extent)
	restored, copied := p.createDirty(t, extent), p.createDirty(t, extent)
	def := p.defineDomain(t, p.diskOn(root, hypervisor.DiskRoot))
	mark := func() string {
		text, err := p.a.StartMark(ctx, def.Name)
		must(t, err)
		return text
	}
	before := mark()
	_, err := p.a.BackUpDisks(ctx, hypervisor.OfDomain(def.UUID),
		[]hypervisor.DiskCopy{{Path: root.Path, To: backup.Path}},
		hypervisor.MarkPrefix+"a", nil)
	if p.hasBackupJobs(t) {
		must(t, err)
		must(t, p.a.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
			From: contentOf(backup), To: contentOf(restored), Bytes: backup.Bytes,
		}, nil))
		p.wantContent(t, p.a, restored, data)
	} else {
		wantErr(t, "back up without backup jobs", err, hypervisor.ErrUnsupported)
	}
	unstarted := mark()
	must(t, p.a.StartDomain(ctx, def.UUID))
	_, err = p.a.CopyDisk(ctx, def.UUID, root.Path, copied.Path, 0, nil)
	must(t, err)
	p.wantContent(t, p.a, copied, data)
	must(t, p.a.AttachDisk(ctx, def.UUID, p.diskOn(copied, hypervisor.DiskVolume)))
	p.wantDisks(t, p.a, def.UUID, root.Path, copied.Path)
	if err := p.a.ResizeDisk(ctx, def.UUID, root.Path, 2*extent); p.Grows {
		must(t, err)
		wantErr(t, "shrink its disk", p.a.ResizeDisk(ctx, def.UUID, root.Path, extent), hypervisor.ErrRefused)
		p.wantSize(t, p.a, root.Name, 2*extent)
	} else {
		wantErr(t, "grow its disk", err, hypervisor.ErrUnsupported)
	}
	p.removeDomain(t, def.UUID)
	if after := mark(); unstarted != before || after == before {
		t.Errorf("its mark was %q, %q after a backup, and %q after a start", before, unstarted, after)
	}
}

// checkMoves moves a running guest's disk, which is smaller than an extent, from a file into the pool and back.
func (p poolSuite) checkMoves(t *testing.T) {
	ctx, data := t.Context(), withHole(mib)
	from, inside := p.createWith(t, p.LocalPool, volumeName("root"), data), p.createDirty(t, mib)
	outside := p.create(t, p.LocalPool, "qcow2", inside.Bytes)
	def := p.startGuest(t, p.diskOn(from, hypervisor.DiskRoot))
	for _, to := range []hypervisor.Volume{inside, outside} {
		m := hypervisor.Mirror{From: from.Path, To: to.Path, Format: to.Format}
		must(t, p.a.MirrorDisk(ctx, def.UUID, m, nil))
		must(t, p.a.EndCopy(ctx, def.UUID))
		wantErr(t, "pivot to a mirror that has ended", p.a.PivotDisk(ctx, def.UUID, m), hypervisor.ErrNotFound)
		must(t, p.a.MirrorDisk(ctx, def.UUID, m, nil))
		must(t, p.a.PivotDisk(ctx, def.UUID, m))
		must(t, p.a.DefineDomain(ctx, def)) // The pivot may or may not have changed the definition.
		must(t, p.a.RepointDisks(ctx, def.UUID, []hypervisor.DiskRename{hypervisor.DiskRename(m)}))
		p.wantDisks(t, p.a, def.UUID, to.Path)
		must(t, p.a.DestroyDomain(ctx, def.UUID))
		p.wantContent(t, p.a, to, data)
		must(t, p.a.StartDomain(ctx, def.UUID))
		p.wantDisks(t, p.a, def.UUID, to.Path)
		from, def.Disks = to, []hypervisor.Disk{p.diskOn(to, hypervisor.DiskRoot)}
	}
}

// checkMigration moves a guest whose config drive is a file on each host.
func (p poolSuite) checkMigration(t *testing.T) {
	ctx, data := t.Context(), withHole(extent)
	root, config := p.createWith(t, p.pool, volumeName("root"), data), p.create(t, p.LocalPool, "raw", mib)
	there := func(pool hypervisor.Pool, v hypervisor.Volume) hypervisor.Volume {
		return p.createVolume(t, p.b, pool, hypervisor.VolumeSpec{Name: volumeName("next"), Format: "raw", Bytes: v.Bytes})
	}
	nextRoot, nextConfig := root, there(p.LocalPool, config)
	if !p.pool.Shared {
		nextRoot = there(p.pool, root)
		must(t, p.b.UploadVolume(ctx, p.pool, nextRoot.Name, bytes.NewReader(randomBytes(extent)), extent, nil))
	}
	p.wantSize(t, p.b, nextRoot.Name, extent)
	def := p.startGuest(t, p.diskOn(root, hypervisor.DiskRoot),
		hypervisor.Disk{Path: config.Path, Format: "raw", Role: hypervisor.DiskConfig, ReadOnly: true})
	req := p.migrateRequest(t, def)
	req.SharedStorage, req.Renames = p.pool.Shared, []hypervisor.DiskRename{{From: config.Path, To: nextConfig.Path}}
	if !p.pool.Shared {
		req.CopyDisks = []string{root.Path}
		req.Renames = append(req.Renames, hypervisor.DiskRename{From: root.Path, To: nextRoot.Path})
	}
	must(t, p.a.Migrate(ctx, def.UUID, req, nil))
	p.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	must(t, p.b.DestroyDomain(ctx, def.UUID))
	p.wantDisks(t, p.b, def.UUID, nextRoot.Path, nextConfig.Path)
	p.wantContent(t, p.b, nextRoot, data)
}
