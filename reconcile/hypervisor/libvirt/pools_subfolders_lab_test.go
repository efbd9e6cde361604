//go:build lab

package libvirt_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

func TestSubfoldersOfASquashedShare(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "user=libvirt-qemu", "shared=squash"))
	ctx, host := t.Context(), openHost(t, "kvm1", lab.Hosts[0].URI)
	export := filepath.Join(lab.Shared.Outside, "export")
	must(t, errors.Join(os.Mkdir(export, 0o777), os.Chmod(export, 0o777)))
	subfolder := func(n int) hypervisor.Pool {
		return hypervisor.Pool{Path: fmt.Sprintf("%s/export/np-backup-db-%08d", lab.Shared.Inside, n), Shared: true}
	}
	transientPools := func() string { return lab.Virsh("kvm1", "pool-list", "--transient", "--name") }

	must(t, os.Mkdir(filepath.Join(export, "np-backup-db-00000099"), 0o777))
	abandoned := storagexml.TemporaryName(time.Now().Add(-time.Hour))
	lab.Virsh("kvm1", "pool-create-as", abandoned, "dir", "--target", subfolder(99).Path+"/.")
	for n := range 8 {
		_, err := host.EnsurePool(ctx, subfolder(n))
		must(t, err)
		_, err = host.CreateVolume(ctx, subfolder(n), hypervisor.VolumeSpec{Name: "a", Format: "qcow2", Bytes: 1 << 30})
		must(t, err)
	}
	if pools := transientPools(); strings.Contains(pools, abandoned) || len(strings.Fields(pools)) > 4 {
		t.Errorf("pools pile up: %s", pools)
	}

	outlasting := openHost(t, "kvm1", lab.Hosts[0].URI) // It removes the domain after host is closed.
	def := defineWithData(t, outlasting, hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}, 1<<20)
	_, err := host.CopyDisk(ctx, def.UUID, def.Disks[0].Path, subfolder(0).Path+"/a", 0, nil)
	must(t, err)
	_, err = host.ChecksumFile(ctx, def.UUID, subfolder(0), "a", 0, func(int64, int64) {})
	must(t, err)
	must(t, host.DeleteVolume(ctx, subfolder(0), "a"))
	parent, _ := subfolder(0).Parent()
	must(t, host.DeleteVolume(ctx, parent, "np-backup-db-00000000"))

	must(t, host.Close())
	if pools := strings.TrimSpace(transientPools()); pools != "" {
		t.Errorf("pools outlast the connection: %s", pools)
	}
}

func TestLookAtAPoolSparesItsBackups(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	host, dir := openHost(t, "kvm1", lab.Hosts[0].URI).(storageHost), filepath.Join(lab.Shared.Outside, "crowded")
	pool := hypervisor.Pool{Path: lab.Shared.Inside + "/crowded", Shared: true}
	must(t, os.Mkdir(dir, 0o755))
	for n := range 200 {
		must(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("np-backup-%d.json", n)), nil, 0o600))
	}
	_, err := host.EnsurePool(t.Context(), pool)
	must(t, err)
	scans := func(name string, age time.Duration) bool {
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		_, err := host.PeekPool(hypervisor.WithMaxAge(t.Context(), age), pool)
		must(t, err)
		_, err = lab.Do(t.Context(), "virsh", "kvm1", "vol-name", pool.Path+"/"+name)
		return err == nil
	}
	if scans("a", time.Hour) || !scans("b", 0) {
		t.Error("the age of the last scan doesn't decide")
	}
	must(t, errors.Join(os.Rename(dir, dir+".away"), os.Mkdir(dir, 0o755)))
	if !scans("c", time.Hour) {
		t.Error("an empty mount point goes unnoticed")
	}
}
