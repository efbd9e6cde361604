//go:build lab

package libvirt_test

import (
	"context"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestCachedDomainsFollowChanges changes a domain with virsh, mostly in ways that cause no event, and compares the
// cache with a fresh listing.
func TestCachedDomainsFollowChanges(t *testing.T) {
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
		MeasureDisks(context.Context, []string) map[string]int64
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
		file, err := host.GetVolume(ctx, pool, path.Base(want.Disks[0]))
		must(t, err)
		eventually(t, "measure the disk after "+change, func() bool {
			list(time.Hour)
			return meter.MeasureDisks(ctx, []string{pool.Path})[file.Path] == file.Allocated
		})
	}
	before := list(time.Hour)
	virsh("attach-interface VM-2 bridge br0 --model virtio --config")
	if len(list(time.Nanosecond).MACs) != len(before.MACs)+1 {
		t.Error("an old entry isn't read again")
	}
}
