//go:build lab

package libvirt_test

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// storageHost is a host with the optional methods for pools.
type storageHost interface {
	hypervisor.Host
	hypervisor.PoolChecker
	PeekPool(context.Context, hypervisor.Pool) (hypervisor.PoolInfo, error)
}

// TestAwkwardStorage runs on hosts that speak German, so that no English message can help.
func TestAwkwardStorage(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 3,
		labtest.Traits("kvm1", "lang=de", "user=libvirt-qemu", "var=32M", "shared=squash"),
		labtest.Traits("kvm2", "lang=de", "pool=ro", "shared=refuse"),
		labtest.Traits("kvm3", "lang=de", "user=libvirt-qemu", "var=32M", "release=bullseye"))
	var hosts []storageHost
	for _, kvm := range lab.Hosts {
		hosts = append(hosts, openHost(t, kvm.Name, kvm.URI).(storageHost))
	}
	local := hypervisor.Pool{Path: lab.Hosts[0].Local.Inside + "/not/yet"}
	for _, i := range []int{0, 2} {
		t.Run("AtOnce/"+lab.Hosts[i].Name, func(t *testing.T) { checkCallsAtOnce(t, hosts[i], local) })
		t.Run("Full/"+lab.Hosts[i].Name, func(t *testing.T) { checkFullPool(t, hosts[i], local) })
	}
	t.Run("Squashed", func(t *testing.T) { checkSquashedPool(t, lab, hosts[0]) })
	t.Run("Unusable", func(t *testing.T) {
		info, err := hosts[1].PeekPool(t.Context(), local)
		if err != nil || !info.ReadOnly {
			t.Errorf("a read-only pool is %+v (%v)", info, err)
		}
		_, err = hosts[1].PeekPool(t.Context(), hypervisor.Pool{Path: lab.Shared.Inside, Shared: true})
		wantFault(t, err, hypervisor.PoolUnreadable)
		_, err = hosts[1].EnsurePool(t.Context(), local)
		wantFault(t, err, hypervisor.PoolReadOnly)
		_, err = hosts[1].CheckPool(t.Context(), hypervisor.Pool{Path: lab.Hosts[1].Local.Inside})
		wantFault(t, err, hypervisor.PoolReadOnly)
		if left := lab.Virsh("kvm2", "pool-list", "--all", "--name"); strings.TrimSpace(left) != "" {
			t.Errorf("pools are left: %s", left)
		}
	})
	t.Run("AbandonedMirror", func(t *testing.T) {
		host := hosts[2]
		def := defineWithData(t, host, local, 1<<20)
		must(t, host.StartDomain(t.Context(), def.UUID))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := host.CopyDisk(ctx, def.UUID, def.Disks[0].Path, createDisk(t, host, local, "").Path, 0,
			func(hypervisor.JobProgress) { cancel() })
		wantError(t, "a copy whose caller has left", err, hypervisor.ErrUnknown)
		must(t, host.EndCopy(t.Context(), def.UUID))
		into := createDisk(t, host, local, "")
		_, err = host.CopyDisk(t.Context(), def.UUID, def.Disks[0].Path, into.Path, 0, nil)
		must(t, err)
		_, err = lab.Do(t.Context(), "exec", "kvm3", "qemu-img", "compare", "-U", def.Disks[0].Path, into.Path)
		must(t, err)
	})
}

func wantFault(t *testing.T, err error, want hypervisor.PoolFault) {
	t.Helper()
	if got, ok := errors.AsType[*hypervisor.PoolError](err); !ok || got.Fault != want {
		t.Errorf("got %v, want: %s", err, want)
	}
}

// createTemporary creates a volume that vanishes with the test.
func createTemporary(
	t *testing.T, host hypervisor.Host, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	spec.Name = "np-" + rand.Text()
	t.Cleanup(func() { _ = host.DeleteVolume(context.WithoutCancel(t.Context()), pool, spec.Name) })
	return host.CreateVolume(t.Context(), pool, spec)
}

func createDisk(t *testing.T, host hypervisor.Host, pool hypervisor.Pool, backing string) hypervisor.Volume {
	t.Helper()
	v, err := createTemporary(t, host, pool,
		hypervisor.VolumeSpec{Format: "qcow2", Bytes: 1 << 30, BackingPath: backing, BackingFormat: "raw"})
	must(t, err)
	return v
}

// defineWithData defines a guest whose disk is an overlay of so many random bytes.
func defineWithData(t *testing.T, host hypervisor.Host, pool hypervisor.Pool, size int64) hypervisor.Definition {
	t.Helper()
	_, err := host.EnsurePool(t.Context(), pool)
	must(t, err)
	base, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "raw", Bytes: size})
	must(t, err)
	must(t, host.UploadCompared(t.Context(), pool, base.Name, io.LimitReader(rand.Reader, size), size, nil))
	root := createDisk(t, host, pool, base.Path)
	def := smallDefinition(t, host)
	def.Disks = []hypervisor.Disk{{Path: root.Path, Format: "qcow2", Role: hypervisor.DiskRoot}}
	must(t, host.DefineDomain(t.Context(), def))
	return def
}

func checkCallsAtOnce(t *testing.T, host storageHost, pool hypervisor.Pool) {
	if info, err := host.PeekPool(t.Context(), pool); err != nil || info.ReadOnly || info.Capacity == 0 {
		t.Errorf("a folder to be made is %+v (%v)", info, err)
	}
	def := defineWithData(t, host, pool, 512)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			_, logErr := host.ConsoleLog(t.Context(), def.UUID, 100)
			_, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: 1 << 30})
			if err = errors.Join(logErr, err); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if access, err := host.CheckPool(t.Context(), pool); err != nil || access.Squashed {
		t.Errorf("a plain folder is %+v (%v)", access, err)
	}
}

func checkFullPool(t *testing.T, host storageHost, pool hypervisor.Pool) {
	ctx := t.Context()
	def := defineWithData(t, host, pool, 18<<20)
	into := createDisk(t, host, pool, "")
	_, err := host.CopyDisk(ctx, def.UUID, def.Disks[0].Path, into.Path, 0, nil)
	wantError(t, "copy", err, hypervisor.ErrNoSpace)
	must(t, host.DeleteVolume(ctx, pool, into.Name))
	v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "raw", Bytes: 32 << 20})
	must(t, err)
	small, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "raw", Bytes: 128 << 10})
	must(t, err)
	wantError(t, "upload", host.UploadVolume(ctx, pool, v.Name, rand.Reader, v.Bytes, nil), hypervisor.ErrNoSpace)
	wantError(t, "compared upload", host.UploadCompared(ctx, pool, v.Name, rand.Reader, v.Bytes, nil),
		hypervisor.ErrNoSpace)
	wantError(t, "upload of one packet", host.UploadVolume(ctx, pool, small.Name, rand.Reader, small.Bytes, nil),
		hypervisor.ErrNoSpace)
	_, err = createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: 1 << 30})
	wantError(t, "create", err, hypervisor.ErrNoSpace)
}

func checkSquashedPool(t *testing.T, lab *labtest.Lab, host storageHost) {
	const nobody = 65534
	ctx, dir := t.Context(), filepath.Join(lab.Shared.Outside, "export")
	pool := hypervisor.Pool{Path: lab.Shared.Inside + "/export", Shared: true}
	must(t, os.Mkdir(dir, 0o755))
	_, err := host.CheckPool(ctx, pool)
	wantFault(t, err, hypervisor.PoolUnwritable)
	must(t, os.Chown(dir, nobody, nobody))
	_, err = host.CheckPool(ctx, pool)
	wantFault(t, err, hypervisor.PoolClosedToQEMU)

	must(t, os.Chmod(dir, 0o777))
	for _, name := range []string{"mine", storagexml.TemporaryName(time.Now().Add(-time.Hour))} {
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	}
	if access, err := host.CheckPool(ctx, pool); err != nil || !access.Squashed || !access.Exposed {
		t.Errorf("an open export is %+v (%v)", access, err)
	}
	if left, err := os.ReadDir(dir); len(left) != 1 || left[0].Name() != "mine" {
		t.Errorf("the checks have left %v (%v)", left, err)
	}
	def := defineWithData(t, host, pool, 1<<20)
	if !createDisk(t, host, pool, "").Exposed {
		t.Error("a disk in an open export isn't reported as exposed")
	}
	must(t, host.StartDomain(ctx, def.UUID))
	_, err = host.CopyDisk(ctx, def.UUID, def.Disks[0].Path, createDisk(t, host, pool, "").Path, 0, nil)
	must(t, err)
}
