//go:build lab

package libvirt_test

import (
	"path"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/internal/labtest"
	"github.com/novaplan/novaplan/reconcile/hypervisor/conformance"
)

// shipped are the traits of a host that was installed in German and left as it came.
const shipped = "user=libvirt-qemu,lang=de,names=none"

// TestConformanceOfHostsThatDiffer runs the suite on each kind of host. The suite examines its first host and migrates
// to the second, which has the next release where there is one.
func TestConformanceOfHostsThatDiffer(t *testing.T) {
	for _, kind := range []struct {
		name, first, second string
		only                []string // the groups that the traits bear on and leave possible; nil means all
	}{
		{name: "Debian11", first: "release=bullseye," + shipped, second: "proxy," + shipped},
		{
			name:   "Debian12",
			first:  "clock=+10m,var=1G,without=network+nodedev," + shipped,
			second: "release=trixie,without=interface," + shipped,
		},
		{name: "Debian13", first: "release=trixie," + shipped, second: "release=trixie-backports," + shipped},
		{name: "Backports", first: "release=trixie-backports," + shipped,
			second: "release=trixie-backports," + shipped},
		{
			name: "RootSquashed", first: "shared=squash", second: "shared=squash",
			only: []string{"Storage", "Define", "MigrateShared"},
		},
		{
			name: "Broken", first: "pool=ro,shared=refuse,without=nwfilter+secret",
			only: []string{"Facts", "Power", "Stamps", "Console", "Events", "MigratePaused"},
		},
	} {
		t.Run(kind.name, func(t *testing.T) {
			lab := labtest.Up(t, 2, labtest.Traits("kvm1", kind.first), labtest.Traits("kvm2", kind.second))
			open := conformanceFixture(t, lab)
			conformance.Run(t, func(t *testing.T) conformance.Fixture {
				if kind.only != nil && !slices.Contains(kind.only, path.Base(t.Name())) {
					t.Skip("doesn't apply to this kind of host")
				}
				return open(t)
			})
		})
	}
}
