//go:build lab

package libvirt_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// streamedGuest runs on kvm1 with one disk.
type streamedGuest struct {
	t          *testing.T
	lab        *labtest.Lab
	host       hypervisor.Host
	uuid, disk string
	size       int64
}

func (g streamedGuest) write(commands ...string) {
	for _, command := range commands {
		g.lab.Virsh("kvm1", "qemu-monitor-command", g.uuid, "--hmp",
			`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "`+command+`"`)
	}
}

func (g streamedGuest) hasJob() bool {
	return strings.Contains(g.lab.Virsh("kvm1", "domjobinfo", g.uuid), "Backup")
}

// stream returns the path of a copy on the host, and its length. It calls meanwhile before it fetches the data.
func (g streamedGuest) stream(ctx context.Context, since, mark string, meanwhile func()) (string, int64, error) {
	pool, name := hypervisor.Pool{Path: g.lab.Hosts[0].Local.Inside}, g.uuid+mark
	must(g.t, errorOf(g.host.EnsurePool(ctx, pool)))
	scratch, err := createTemporary(g.t, g.host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: g.size})
	must(g.t, err)
	file, err := os.Create(filepath.Join(g.lab.Shared.Outside, name))
	must(g.t, err)
	g.t.Cleanup(func() { must(g.t, errors.Join(file.Close(), os.Remove(file.Name()))) })
	var length int64
	d := hypervisor.DiskStream{
		DiskCopy: hypervisor.DiskCopy{
			Path: g.disk, To: scratch.Path, Since: hypervisor.MarkPrefix + since, MarkInMemory: true,
		},
		Bytes: g.size, Room: 8 << 20, Scanned: func(int64) {},
		Save: func(part hypervisor.Part, write func(io.Writer) error) error {
			length = part.Length
			meanwhile()
			return write(file)
		},
	}
	if hypervisor.TypeOf(g.disk).Traits().InstantSnapshots {
		d.Snapshot = g.disk + "@np-" + mark
	}
	_, err = g.host.StreamDisks(ctx, hypervisor.OfDomain(g.uuid), []hypervisor.DiskStream{d}, hypervisor.MarkPrefix+mark)
	return path.Join(g.lab.Shared.Inside, name), length, err
}

// checkInstants makes a full and an incremental copy, and writes during both.
func (g streamedGuest) checkInstants() {
	t := g.t
	must(t, g.host.StartDomain(t.Context(), g.uuid))
	g.write("write -P 1 0 2M", "write -P 2 9000k 1k")
	full, length, err := g.stream(t.Context(), "none", "a", func() {
		g.write("write -P 3 0 64k", "write -z -u 1M 1M", "write -P 4 12M 4k")
		if strings.HasPrefix(g.disk, "rbd:") && g.hasJob() {
			t.Error("the guest's writes depend on a file of its host")
		}
	})
	if must(t, err); length > 4<<20 {
		t.Errorf("the full copy has %d bytes", length)
	}
	g.lab.Exec("kvm1", "qemu-io", "-c", "read -P 1 0 2M", "-c", "read -P 2 9000k 1k", "-c", "read -P 0 9M 7M", full)
	next, length, err := g.stream(t.Context(), "a", "b", func() { g.write("write -P 5 0 2M") })
	if must(t, err); length > 1<<20 || g.hasJob() {
		t.Errorf("the incremental copy has %d bytes, or its job is left", length)
	}
	g.lab.Exec("kvm1", "qemu-img", "rebase", "-u", "-F", "qcow2", "-b", full, next)
	g.lab.Exec("kvm1", "qemu-io", "-c", "read -P 3 0 64k", "-c", "read -P 1 64k 960k", "-c", "read -P 0 1M 1M",
		"-c", "read -P 4 12M 4k", next)
}

func (g streamedGuest) checkInterruptions() {
	ctx, cancel := context.WithCancel(g.t.Context())
	defer cancel()
	if _, _, err := g.stream(ctx, "none", "c", cancel); err == nil || g.hasJob() {
		g.t.Errorf("a cancelled copy succeeds or leaves its job: %v", err)
	}
	for _, command := range []string{"domjobabort", "destroy"} {
		_, _, err := g.stream(g.t.Context(), "none", command, func() { g.lab.Virsh("kvm1", command, g.uuid) })
		if !errors.Is(err, hypervisor.ErrAborted) {
			g.t.Errorf("after %s: %v", command, err)
		}
	}
}

func TestStreamedFiles(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}
	must(t, errorOf(host.EnsurePool(t.Context(), pool)))
	for _, format := range []string{"qcow2", "raw"} {
		t.Run(format, func(t *testing.T) {
			v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: format, Bytes: 64 << 20})
			if must(t, err); format == "raw" { // It has no holes, like a logical volume.
				lab.Exec("kvm1", "dd", "if=/dev/zero", "of="+v.Path, "bs=1M", "count=64")
			}
			def := smallDefinition(t, host)
			def.Disks = []hypervisor.Disk{{Path: v.Path, Format: format, Role: hypervisor.DiskRoot}}
			must(t, host.DefineDomain(t.Context(), def))
			g := streamedGuest{t, lab, host, def.UUID, v.Path, v.Bytes}
			g.checkInstants()
			g.checkInterruptions()
		})
	}
}

func TestStreamedClone(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	c := cephLab{Ceph: lab.Ceph("streamed"), lab: lab}
	c.pool = hypervisor.Pool{Path: c.Path(), Shared: true}
	c.login = hypervisor.CephLogin{Monitors: []string{c.Monitor}, User: c.User, Key: c.Key}
	host := c.open(t, 0)
	must(t, errorOf(host.EnsurePool(t.Context(), c.pool)))
	clone := c.create(t, host, "clone", c.create(t, host, "image", ""))
	streamedGuest{t, lab, host, c.define(t, host, clone), clone, 16 << 20}.checkInstants()
}
