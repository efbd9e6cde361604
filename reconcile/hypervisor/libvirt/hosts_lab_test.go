//go:build lab

package libvirt_test

import (
	"context"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/conformance"
)

// shipped are the traits of a host that was installed in German and left as it came.
const shipped = "user=libvirt-qemu,lang=de,names=none"

// hostKind holds the traits of two hosts. The suite examines the first and migrates to the second, which has the next
// release where that can work: QEMU 11.1 refuses the guests of Debian 13's.
type hostKind struct {
	name, first, second string
	only                []string // the groups that the traits bear on and leave possible; nil means all
}

func TestConformanceOfOtherReleases(t *testing.T) {
	tier.Of(t, tier.All)
	runConformance(t, []hostKind{
		{name: "Debian11", first: "release=bullseye," + shipped, second: "proxy," + shipped},
		{name: "Debian13", first: "release=trixie," + shipped, second: "release=trixie," + shipped},
		{name: "Backports", first: "release=trixie-backports," + shipped,
			second: "release=trixie-backports," + shipped},
	})
}

func TestConformanceOfHostsThatDiffer(t *testing.T) {
	tier.Of(t, tier.All)
	runConformance(t, []hostKind{
		{
			name:   "Debian12",
			first:  "clock=+10m,var=1G,without=network+nodedev," + shipped,
			second: "release=trixie,without=interface," + shipped,
		},
		{
			name: "RootSquashed", first: "shared=squash", second: "shared=squash",
			only: []string{"Storage", "Define", "MigrateShared"},
		},
		{
			name: "Broken", first: "pool=ro,shared=refuse,without=nwfilter+secret",
			only: []string{"Facts", "Power", "Stamps", "Console", "Events", "MigratePaused"},
		},
	})
}

func runConformance(t *testing.T, kinds []hostKind) {
	for _, kind := range kinds {
		t.Run(kind.name, func(t *testing.T) {
			tier.Of(t, tier.All)
			lab := labtest.Up(t, 2, labtest.Traits("kvm1", kind.first), labtest.Traits("kvm2", kind.second))
			conformance.Run(t, conformanceFixture(t, lab), kind.only...)
		})
	}
}

// cancellingStream has endless data, and cancels its context at the first use.
type cancellingStream struct{ cancel context.CancelFunc }

func (s cancellingStream) Read(p []byte) (int, error)  { s.cancel(); return min(len(p), 64), nil }
func (s cancellingStream) Write(p []byte) (int, error) { s.cancel(); return len(p), nil }

// TestCancelledStreamsLeaveLibvirtdAlive: Debian 13's libvirtd hangs for good if a busy stream's connection just ends.
func TestCancelledStreamsLeaveLibvirtdAlive(t *testing.T) {
	tier.Of(t, tier.All)
	kvm1 := labtest.Up(t, 1, labtest.Traits("kvm1", "release=trixie")).Hosts[0]
	host, pool := openHost(t, kvm1.Name, kvm1.URI), hypervisor.Pool{Path: kvm1.Local.Inside}
	volume := hypervisor.VolumeSpec{Name: "data.raw", Format: "raw", Bytes: 1 << 30}
	_, err := host.EnsurePool(t.Context(), pool)
	must(t, err)
	_, err = host.CreateVolume(t.Context(), pool, volume)
	must(t, err)
	for range 10 {
		ctx, cancel := context.WithCancel(t.Context())
		wantError(t, "download", host.DownloadVolume(ctx, pool, volume.Name, cancellingStream{cancel}, nil),
			context.Canceled)
		ctx, cancel = context.WithCancel(t.Context())
		wantError(t, "upload", host.UploadVolume(ctx, pool, volume.Name, cancellingStream{cancel}, volume.Bytes, nil),
			context.Canceled)
		_, err = host.ListDomains(t.Context())
		must(t, err)
	}
}
