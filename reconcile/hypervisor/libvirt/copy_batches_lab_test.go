//go:build lab

package libvirt_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestLongChainIsRestored restores 40 files, more than libvirt 10.8 and later can have in one disk. They overwrite and
// zero each other's data, and every other one has compressed clusters.
func TestLongChainIsRestored(t *testing.T) {
	tier.Of(t, tier.All)
	for name, traits := range map[string][]labtest.Option{
		"default": nil,
		"trixie":  {labtest.Traits("kvm1", "release=trixie", "user=libvirt-qemu")},
	} {
		t.Run(name, func(t *testing.T) { restoreLongChain(t, labtest.Up(t, 1, traits...)) })
	}
}

func restoreLongChain(t *testing.T, lab *labtest.Lab) {
	const size = 64<<20 + 512
	ctx, dir := t.Context(), lab.Hosts[0].Local
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: dir.Inside}
	must(t, errorOf(host.EnsurePool(ctx, pool)))
	outside := func(file string) string { return path.Join(dir.Outside, path.Base(file)) }
	run := func(program string, args ...string) {
		t.Helper()
		if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v: %s", program, args, err, out)
		}
	}
	empty := func(format string, bytes int64) hypervisor.Content {
		v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: format, Bytes: bytes})
		must(t, err)
		return hypervisor.Content{Path: v.Path, Format: format}
	}
	want := path.Join(t.TempDir(), "want")
	run("qemu-img", "create", "-f", "raw", want, fmt.Sprint(size))
	var files []string // the newest first
	var copies []hypervisor.StoredCopy
	for n := range 40 {
		file := empty("qcow2", size).Path
		writes := func(flag string) []string {
			return []string{
				"-c", fmt.Sprintf("write %s -P %d %dM 128k", flag, n+1, n+1), "-c", fmt.Sprintf("write -P %d 0 64k", n+1),
				"-c", fmt.Sprintf("write -z %dM 64k", 41+n/2), "-c", fmt.Sprintf("write -z %dM 64k", 1+n/2),
			}
		}
		if n == 0 {
			run("qemu-io", "-c", "write -P 99 41M 22M", outside(file))
			run("qemu-io", "-f", "raw", "-c", "write -P 99 41M 22M", want)
		}
		run("qemu-io", append(writes([]string{"", "-c"}[n%2]), outside(file))...)
		run("qemu-io", append(writes(""), "-f", "raw", want)...)
		files = slices.Insert(files, 0, file)
		copies = slices.Insert(copies, 0, func(_ context.Context, use func(io.Reader) error) error {
			f, err := os.Open(outside(file))
			if err != nil {
				return err
			}
			defer f.Close()
			return use(f)
		})
	}
	for _, to := range []hypervisor.Content{empty("qcow2", size), empty("raw", 68<<20)} {
		must(t, host.CopyVolume(ctx, uuid.NewString(), hypervisor.VolumeCopy{
			From: hypervisor.Content{Path: files[0], Format: "qcow2"}, Below: files[1:], To: to, Bytes: size,
		}, nil))
		run("qemu-img", "compare", "-f", "raw", "-F", to.Format, want, outside(to.Path))

		// A merge that fails leaves data behind, and the controller then loads the same volume.
		run("qemu-io", "-f", to.Format, "-c", "write -P 7 0 64M", outside(to.Path))
		must(t, host.LoadCopies(ctx, uuid.NewString(), hypervisor.LoadRequest{Copies: copies, To: to, Used: true}, nil))
		run("qemu-img", "compare", "-f", "raw", "-F", to.Format, want, outside(to.Path))
	}
}
