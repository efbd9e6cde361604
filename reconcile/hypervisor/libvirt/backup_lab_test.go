//go:build lab

package libvirt_test

import (
	"path"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestBitmaps checks what only a real QEMU can show: that incremental copies have all writes, zeros included, and that
// a bitmap that a crash has broken is neither used nor in the way.
func TestBitmaps(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}
	def := defineWithData(t, host, pool, 4<<20)
	disk, size := def.Disks[0].Path, int64(1<<30)
	empty := func() string {
		v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: size})
		must(t, err)
		return v.Path
	}
	backUp := func(since, mark string, want bool) string {
		t.Helper()
		copies := []hypervisor.DiskCopy{{Path: disk, To: empty(), Since: hypervisor.MarkPrefix + since}}
		done, err := host.BackUpDisks(ctx, hypervisor.OfDomain(def.UUID), copies, hypervisor.MarkPrefix+mark, nil)
		must(t, err)
		if left := strings.TrimSpace(lab.Virsh("kvm1", "checkpoint-list", "--name", def.Name)); left != "" ||
			done.Incremental[0] != want {
			t.Errorf("%s is incremental: %v; checkpoints: %s", mark, done.Incremental, left)
		}
		return copies[0].To
	}
	write := func(command string) {
		lab.Virsh("kvm1", "qemu-monitor-command", def.Name, "--hmp",
			`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "`+command+`"`)
	}
	crash := func() {
		lab.Exec("kvm1", "sh", "-c", `kill -9 "$(cat "$0")"`, "/run/libvirt/qemu/"+def.Name+".pid")
		eventually(t, "be off", func() bool {
			d, err := host.GetDomain(ctx, def.UUID)
			return err == nil && !d.Power.Active()
		})
	}

	must(t, host.StartDomain(ctx, def.UUID))
	full := backUp("none", "a", false)
	write("write -P 7 5M 100k")
	write("write -z -u 1M 1M")
	second := backUp("a", "b", true)
	write("write -P 8 1100k 4k")
	must(t, host.DestroyDomain(ctx, def.UUID))
	third, merged := backUp("b", "c", true), empty()
	must(t, host.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: third, Format: "qcow2"}, Below: []string{second, full},
		To: hypervisor.Content{Path: merged, Format: "qcow2"},
	}, nil))
	lab.Exec("kvm1", "qemu-img", "compare", disk, merged)
	lab.Exec("kvm1", "qemu-io", "-c", "read -P 0 1M 64k", "-c", "read -P 7 5M 100k", "-c", "read -P 8 1100k 4k", merged)
	must(t, host.DropMarks(ctx, hypervisor.OfDomain(def.UUID),
		[]string{hypervisor.MarkPrefix + "a", hypervisor.MarkPrefix + "b"}))
	if info := lab.Exec("kvm1", "qemu-img", "info", disk); strings.Count(info, hypervisor.MarkPrefix) != 1 {
		t.Errorf("one bitmap should be left:\n%s", info)
	}

	must(t, host.StartDomain(ctx, def.UUID))
	crash()
	backUp("c", "d", false)
	size *= 2
	must(t, host.ResizeVolume(ctx, pool, path.Base(disk), size))
	must(t, host.StartDomain(ctx, def.UUID))
	crash()
	must(t, host.StartDomain(ctx, def.UUID))
	must(t, host.ResizeDisk(ctx, def.UUID, disk, 2*size))
	must(t, host.DestroyDomain(ctx, def.UUID))

	// The disks of earlier releases can't hold bitmaps.
	lab.Exec("kvm1", "qemu-img", "create", "-f", "qcow2", "-o", "compat=0.10", disk, "2G")
	backUp("d", "e", false)
	must(t, host.StartDomain(ctx, def.UUID))
	backUp("e", "f", false)
	if log := lab.Exec("kvm1", "cat", "/var/log/libvirt/libvirtd.out"); strings.Contains(log, "qcow2 v2 files") {
		t.Error("QEMU has refused a backup, which may crash libvirtd")
	}
}
