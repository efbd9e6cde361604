package conformance

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkSnapshots takes a disk in the pool together with a local file, and reads the snapshots after a later write.
func (p poolSuite) checkSnapshots(t *testing.T) {
	ctx, data, other := t.Context(), withHole(extent), withHole(extent)
	root := p.createWith(t, p.pool, volumeName("root"), data)
	local := p.createWith(t, p.LocalPool, volumeName("data"), other)
	def := p.defineDomain(t, p.diskOn(root, hypervisor.DiskRoot), p.diskOn(local, hypervisor.DiskEphemeral))
	kept, copied := p.create(t, p.LocalPool, "qcow2", extent), p.create(t, p.LocalPool, "qcow2", extent)
	early := root.Path + "@np-early"
	if p.InstantSnapshots {
		kept = hypervisor.Volume{Path: root.Path + "@np-kept", Format: "raw"}
		must(t, p.a.SnapshotVolume(ctx, def.UUID, early))
	}
	must(t, p.a.StartDomain(ctx, def.UUID))
	_, err := p.a.SnapshotDisks(ctx, hypervisor.OfDomain(def.UUID),
		[]hypervisor.DiskCopy{{Path: root.Path, To: kept.Path}, {Path: local.Path, To: copied.Path}}, nil)
	if !p.hasBackupJobs(t) {
		wantErr(t, "take a snapshot without backup jobs", err, hypervisor.ErrUnsupported)
		p.wantPower(t, p.a, def.UUID, hypervisor.PowerRunning)
		return
	}
	must(t, err)
	if p.InstantSnapshots {
		_, err = p.a.SnapshotDisks(ctx, hypervisor.OfDomain(def.UUID), []hypervisor.DiskCopy{{Path: root.Path, To: early}}, nil)
		wantErr(t, "take it again", err, hypervisor.ErrAborted)
		must(t, p.b.DeleteSnapshot(ctx, early))
		must(t, p.b.DeleteSnapshot(ctx, early))
	}
	p.wantPower(t, p.a, def.UUID, hypervisor.PowerRunning)
	must(t, p.a.DestroyDomain(ctx, def.UUID))
	must(t, p.a.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		From: contentOf(copied), To: contentOf(root), Bytes: copied.Bytes,
	}, nil))
	p.wantContent(t, p.a, root, other)
	must(t, p.a.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		From: contentOf(kept), To: contentOf(local), Bytes: kept.Bytes,
	}, nil))
	p.wantContent(t, p.a, local, data)
	if p.InstantSnapshots {
		wantErr(t, "delete its volume", p.a.DeleteVolume(ctx, p.pool, root.Name), hypervisor.ErrState)
		must(t, p.a.DeleteSnapshot(ctx, kept.Path))
		must(t, p.a.DeleteVolume(ctx, p.pool, root.Name))
		must(t, p.a.DeleteSnapshot(ctx, kept.Path))
		p.checkReadOnlySnapshot(t)
	}
}

// checkReadOnlySnapshot takes an instant snapshot of a disk that a running guest can't write to.
func (p poolSuite) checkReadOnlySnapshot(t *testing.T) {
	ctx, v := t.Context(), p.createWith(t, p.pool, volumeName("data"), withHole(extent))
	d, snapshot := p.diskOn(v, hypervisor.DiskRoot), v.Path+"@np-read-only"
	d.ReadOnly = true
	def := p.startGuest(t, d)
	_, err := p.a.SnapshotDisks(ctx, hypervisor.OfDomain(def.UUID), []hypervisor.DiskCopy{{Path: v.Path, To: snapshot}}, nil)
	must(t, err)
	must(t, p.a.DestroyDomain(ctx, def.UUID))
	wantErr(t, "delete its volume", p.a.DeleteVolume(ctx, p.pool, v.Name), hypervisor.ErrState)
	must(t, p.a.DeleteSnapshot(ctx, snapshot))
}
