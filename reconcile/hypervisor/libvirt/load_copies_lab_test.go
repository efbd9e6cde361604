//go:build lab

package libvirt_test

import (
	"context"
	"io"
	"os"
	"path"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestLoadOfALargeDiskStaysThin restores a chain of 4 TiB, whose second file zeroes half of the first one's data.
func TestLoadOfALargeDiskStaysThin(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}
	must(t, errorOf(host.EnsurePool(ctx, pool)))
	empty := func() string {
		v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: 4 << 40})
		must(t, err)
		return v.Path
	}
	full, changes, to := empty(), empty(), empty()
	lab.Exec("kvm1", "qemu-io", "-c", "write -P 1 3T 64M", "-c", "write -c -P 2 0 1M", full)
	lab.Exec("kvm1", "qemu-io", "-c", "write -z 3T 32M", "-c", "write -P 3 64k 64k", changes)
	load, reads := hypervisor.LoadRequest{To: hypervisor.Content{Path: to, Format: "qcow2"}}, make(chan string, 9)
	for _, file := range []string{changes, full} {
		load.Copies = append(load.Copies, func(_ context.Context, use func(io.Reader) error) error {
			f, err := os.Open(path.Join(lab.Hosts[0].Local.Outside, path.Base(file)))
			if reads <- file; err != nil {
				return err
			}
			defer f.Close()
			return use(f)
		})
	}
	must(t, host.LoadCopies(ctx, uuid.NewString(), load, nil))
	lab.Exec("kvm1", "qemu-img", "rebase", "-u", "-b", full, "-F", "qcow2", changes)
	lab.Exec("kvm1", "qemu-img", "compare", changes, to)
	lab.Exec("kvm1", "qemu-img", "check", to)
	if v, err := host.GetVolume(ctx, pool, path.Base(to)); err != nil || v.FileBytes > 34<<20 || len(reads) != 2 {
		t.Errorf("after %d reads it is %+v: %v", len(reads), v, err)
	}
}
