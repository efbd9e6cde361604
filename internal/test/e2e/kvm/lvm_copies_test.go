//go:build lab

package kvm

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"strconv"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// copiesOnGroup fills logical volumes that held other data, which the host must verify without sending it back. It
// also backs one up beside a large file, whose holes are skipped.
func copiesOnGroup(f fleet) {
	const size, large = 24 << 20, 64 << 30
	ctx, h := f.Context(), f.open("kvm1")
	own, dir := hypervisor.Pool{Path: "/dev/own"}, hypervisor.Pool{Path: "/var/lib/libvirt/images"}
	create := func(pool hypervisor.Pool, bytes int64) hypervisor.Volume {
		_, err := h.EnsurePool(ctx, pool)
		f.must(err)
		v, err := h.CreateVolume(ctx, pool,
			hypervisor.VolumeSpec{Name: "np-" + rand.Text()[:6], Format: pool.Type().Traits().Format, Bytes: bytes})
		f.must(err)
		f.Cleanup(func() { f.must(h.DeleteVolume(context.WithoutCancel(ctx), pool, v.Name)) })
		return v
	}
	data := make([]byte, size)
	rand.Read(data[:19<<20])
	sentByHost := func() int {
		n, err := strconv.Atoi(f.on("kvm1", "cat /sys/class/net/e*/statistics/tx_bytes"))
		f.must(err)
		return n
	}
	filled := func(fill func(hypervisor.Volume) error) hypervisor.Volume {
		v := create(own, size)
		f.on("kvm1", "qemu-io -f raw -c 'write -P 0xee 0 24M' "+v.Path)
		before := sentByHost()
		f.must(fill(v))
		if sent := sentByHost() - before; sent > size/8 {
			f.Errorf("the host has sent %d bytes back", sent)
		}
		f.want(f.on("kvm1", "sha256sum "+v.Path), fmt.Sprintf("%x", sha256.Sum256(data)))
		return v
	}
	volume := filled(func(v hypervisor.Volume) error {
		return h.UploadCompared(ctx, own, v.Name, bytes.NewReader(data), size, nil)
	})

	file, id := create(dir, large), uuid.NewString()
	f.on("kvm1", "qemu-io -c 'write -P 1 50G 1M' "+file.Path)
	f.must(h.DefineDomain(ctx, hypervisor.Definition{
		UUID: id, Name: "np-" + id[:8] + "-copies", Stamp: hypervisor.Stamp{Cluster: id, Generation: 1},
		VirtType: "qemu", Arch: "x86_64", VCPUs: 1, MemoryMiB: 32, Disks: []hypervisor.Disk{
			{Path: volume.Path, Format: "raw", Role: hypervisor.DiskRoot},
			{Path: file.Path, Format: "qcow2", Role: hypervisor.DiskEphemeral},
		},
	}))
	f.must(h.StartDomain(ctx, id))
	ofVolume, ofFile := create(dir, size), create(dir, large)
	_, err := h.BackUpDisks(ctx, hypervisor.OfDomain(id),
		[]hypervisor.DiskCopy{{Path: volume.Path, To: ofVolume.Path}, {Path: file.Path, To: ofFile.Path}},
		hypervisor.MarkPrefix+"a", nil)
	f.must(err)
	f.must(h.DestroyDomain(ctx, id))
	f.must(h.UndefineDomain(ctx, id))
	f.on("kvm1", fmt.Sprintf("qemu-img compare %s %s; test $(stat -c %%s %[2]s) -lt 2000000", file.Path, ofFile.Path))

	var backup bytes.Buffer
	f.must(h.DownloadVolume(ctx, dir, ofVolume.Name, &backup, nil))
	read := func(_ context.Context, use func(io.Reader) error) error { return use(bytes.NewReader(backup.Bytes())) }
	filled(func(v hypervisor.Volume) error {
		to := hypervisor.Content{Path: v.Path, Format: "raw"}
		return h.LoadCopies(ctx, id, hypervisor.LoadRequest{Copies: []hypervisor.StoredCopy{read}, To: to}, nil)
	})
}
