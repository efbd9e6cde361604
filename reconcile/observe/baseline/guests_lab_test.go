//go:build lab

package baseline_test

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
)

// releases gives three hosts Debian 11, 12 and 13, and another trait.
func releases(trait string) []labtest.Option {
	return []labtest.Option{
		labtest.Traits("kvm1", "release=bullseye", trait), labtest.Traits("kvm2", trait),
		labtest.Traits("kvm3", "release=trixie", trait),
	}
}

func openLabHost(t *testing.T, host labtest.Host) member {
	return openMember(t, libvirt.New(libvirt.Options{}), hypervisor.Target{Name: host.Name, URI: host.URI})
}

func openLab(t *testing.T, lab *labtest.Lab) (fleet []member) {
	for _, host := range lab.Hosts {
		fleet = append(fleet, openLabHost(t, host))
	}
	return fleet
}

// newGuest returns a guest without disks that is fitted to the fleet. properties has words like name=value.
func newGuest(t *testing.T, origin member, fleet []member, properties string) hypervisor.Definition {
	got, machine := fit(t, origin, fleet)
	if len(got.Excluded) > 0 {
		t.Errorf("a guest of %s can't move everywhere: %+v", origin.name, got)
	}
	id := uuid.NewString()
	def := hypervisor.Definition{
		UUID: id, Name: "np-" + id[:8], Stamp: hypervisor.Stamp{Cluster: id, Generation: 1},
		VirtType: "qemu", Arch: "x86_64", Machine: machine, CPU: got.CPU, VCPUs: 1, MemoryMiB: 32,
		NICs:       []hypervisor.NIC{{MAC: "02:4e:50:00:00:01", Kind: hypervisor.NetworkBridge, Source: "br0"}},
		Properties: map[string]string{},
	}
	for property := range strings.FieldsSeq(properties) {
		name, value, _ := strings.Cut(property, "=")
		def.Properties[name] = value
	}
	if origin.facts.KVM {
		def.VirtType = "kvm"
	}
	return def
}

func TestEmulatedGuestsMoveBetweenReleases(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 3, releases("lang=de")...)
	fleet := openLab(t, lab)
	for name, c := range map[string]struct {
		oldest              int
		route               []int
		machine, properties string
	}{
		"born on 11": {0, []int{0, 2, 0}, "pc-q35-5.2", "hw_firmware_type=uefi"},
		"born on 13": {0, []int{2, 1, 0, 1},
			"pc-q35-5.2", "hw_firmware_type=uefi hw_watchdog_action=reset"},
		"born on 13, without 11": {1, []int{2, 1, 2}, "pc-q35-7.2", "os_type=windows hw_disk_bus=scsi"},
	} {
		t.Run(name, func(t *testing.T) {
			at := fleet[c.route[0]]
			def := newGuest(t, at, fleet[c.oldest:], c.properties)
			if def.Machine != c.machine {
				t.Errorf("machine type %s, want %s", def.Machine, c.machine)
			}
			must(t, at.conn.DefineDomain(t.Context(), def))
			must(t, at.conn.StartDomain(t.Context(), def.UUID))
			for _, next := range c.route[1:] {
				def.Stamp.Generation++
				must(t, at.conn.Migrate(t.Context(), def.UUID, hypervisor.MigrateRequest{
					Dest: hypervisor.Target{Name: lab.Hosts[next].Name, URI: lab.Hosts[next].URI}, Stamp: def.Stamp,
				}, nil))
				at = fleet[next]
			}
			must(t, at.conn.DestroyDomain(t.Context(), def.UUID))
		})
	}
}
