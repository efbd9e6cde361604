//go:build lab

package libvirt_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestCachedDomainsFollowChanges changes a domain with virsh, mostly in ways that cause no event, and compares the
// cache with a fresh listing.
func TestCachedDomainsFollowChanges(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: lab.Hosts[0].Local.Inside}
	def := defineWithData(t, host, pool, 4<<20)
	list := func(maxAge time.Duration) hypervisor.Domain {
		all, err := host.ListDomains(hypervisor.WithMaxAge(ctx, maxAge))
		must(t, err)
		return all[slices.IndexFunc(all, func(d hypervisor.Domain) bool { return d.UUID == def.UUID })]
	}
	virsh := func(command string) { lab.Virsh("kvm1", strings.ReplaceAll(command, "VM", def.Name)) }
	meter := host.(interface {
		MeasureDisks(context.Context, []string) map[string]hypervisor.DiskSize
	})
	defer lab.Exec("kvm1", "rm", "-f", pool.Path+"/"+def.Name+".top")
	for _, change := range []string{
		"setmaxmem VM 200M --config", "autostart VM", "start VM --paused",
		"snapshot-create-as VM --disk-only --no-metadata --diskspec vda,file=" + pool.Path + "/VM.top",
		"attach-interface VM bridge br0 --model virtio --live", "destroy VM", "domrename VM VM-2",
	} {
		before := list(time.Hour)
		virsh(change)
		got, want := list(time.Hour), list(0)
		if diff := cmp.Diff(want, got); diff != "" || cmp.Equal(before, want) {
			t.Errorf("%s is missed, or changes nothing (-want +got):\n%s", change, diff)
		}
		if strings.HasPrefix(change, "start") {
			resume := hangQEMU(t, def.UUID)
			if list(time.Hour).Held {
				t.Error("the request for statistics has made the domain held")
			}
			if d, err := openHost(t, "kvm1", lab.Hosts[0].URI).GetDomain(ctx, def.UUID); err != nil || d.Held {
				t.Errorf("for another connection it is held: %t, %v", d.Held, err)
			}
			resume()
		}
		file, err := host.GetVolume(ctx, pool, path.Base(want.Disks[0]))
		must(t, err)
		eventually(t, "measure the disk after "+change, func() bool {
			list(time.Hour)
			return meter.MeasureDisks(ctx, []string{pool.Path})[file.Path] ==
				hypervisor.DiskSize{Bytes: file.Bytes, Allocated: file.Allocated}
		})
	}
	before := list(time.Hour)
	virsh("attach-interface VM-2 bridge br0 --model virtio --config")
	if len(list(time.Nanosecond).MACs) != len(before.MACs)+1 {
		t.Error("an old entry isn't read again")
	}
}

// hangQEMU stops the process of a domain, until resume is called or the test ends.
func hangQEMU(t *testing.T, uuid string) (resume func()) {
	pid := 0
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // The pattern is valid.
	for _, file := range files {
		if line, _ := os.ReadFile(file); strings.Contains(string(line), "-uuid\x00"+uuid) {
			_, _ = fmt.Sscanf(file, "/proc/%d", &pid)
		}
	}
	if pid == 0 {
		t.Fatal("the guest has no process")
	}
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	resume = sync.OnceFunc(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
	t.Cleanup(resume)
	return resume
}

// TestPoolNameGivenToAnotherFolder has a file of the same name in both folders, as after copying a pool.
func TestPoolNameGivenToAnotherFolder(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	const dir = "/var/lib/libvirt/renamed"
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: dir + "/a"}
	lab.Exec("kvm1", "sh", "-c", "mkdir "+dir+" && cd "+dir+" && mkdir a b && echo >a/disk && echo copy >b/disk")
	defer lab.Exec("kvm1", "rm", "-r", dir)
	lab.Virsh("kvm1", "pool-create-as renamed dir --target "+dir+"/a")
	_, err := host.EnsurePool(ctx, pool)
	must(t, err)
	lab.Virsh("kvm1", "pool-destroy renamed; pool-create-as renamed dir --target "+dir+"/b")
	defer lab.Virsh("kvm1", "pool-destroy renamed")
	if infos, err := host.StatFiles(ctx, []string{dir + "/a/disk"}); err != nil || infos[dir+"/a/disk"].Bytes != 1 {
		t.Errorf("got %v, %v, want a file of 1 byte", infos, err)
	}
	err = host.DeleteVolume(ctx, pool, "disk")
	if !strings.Contains(lab.Exec("kvm1", "ls", dir+"/b"), "disk") {
		t.Errorf("the file in the other folder is deleted: %v", err)
	}
}

// TestUniqueVolumeAfterItsPoolHasChanged has the driver remember a pool that is then stopped, replaced or edited.
func TestUniqueVolumeAfterItsPoolHasChanged(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	const id, remove = "0e6b5c0c-3f0b-4c55-9d3e-5b1b6f7a8c9d", "pool-destroy changed; pool-undefine changed"
	const dir = "/var/lib/libvirt/changed"
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: dir + "/a"}
	lab.Exec("kvm1", "mkdir", "-p", dir+"/a", dir+"/b")
	lab.Exec("kvm1", "touch", dir+"/a/old") // The pool of an empty folder isn't started.
	defer lab.Exec("kvm1", "rm", "-r", dir)
	define := func(uuid, folder string) {
		file := filepath.Join(t.TempDir(), "pool.xml")
		must(t, os.WriteFile(file, fmt.Appendf(nil, "<pool type='dir'><name>changed</name><uuid>%s</uuid>"+
			"<target><path>%s/%s</path></target></pool>", uuid, dir, folder), 0o600))
		lab.Virsh("kvm1", "pool-define "+file+"; pool-start changed")
	}
	for _, c := range []struct {
		name   string
		change func()
		want   error
	}{
		{"stopped", func() { lab.Virsh("kvm1", "pool-destroy changed") }, nil},
		{"replaced", func() { lab.Virsh("kvm1", remove); define("1"+id[1:], "a") }, nil},
		{"edited", func() { lab.Virsh("kvm1", "pool-destroy changed"); define(id, "b") }, hypervisor.ErrRefused},
	} {
		define(id, "a")
		_, err := host.EnsurePool(ctx, pool)
		must(t, err)
		c.change()
		spec := hypervisor.VolumeSpec{Name: c.name, Format: "raw", Bytes: 512, Unique: true}
		if _, err := host.CreateVolume(ctx, pool, spec); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
		lab.Virsh("kvm1", remove)
	}
	got := strings.Fields(lab.Exec("kvm1", "sh", "-c", "cd "+dir+" && find a -type f | sort"))
	if want := []string{"a/old", "a/replaced", "a/stopped"}; !slices.Equal(got, want) {
		t.Errorf("the files are %q, want %q", got, want)
	}
}
