//go:build lab

package baseline_test

import (
	"os"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/labtest"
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

// newGuest returns a guest without disks that is fitted to the fleet.
func newGuest(t *testing.T, origin member, fleet []member) hypervisor.Definition {
	got, machine := fit(t, origin, fleet)
	if len(got.Excluded) > 0 {
		t.Errorf("a guest of %s can't move everywhere: %+v", origin.name, got)
	}
	id := uuid.NewString()
	def := hypervisor.Definition{
		UUID: id, Name: "np-" + id[:8], Stamp: hypervisor.Stamp{Cluster: id, Generation: 1},
		VirtType: "qemu", Arch: "x86_64", Machine: machine, CPU: got.CPU, VCPUs: 1, MemoryMiB: 32,
	}
	if origin.facts.KVM {
		def.VirtType = "kvm"
	}
	return def
}

func TestEmulatedGuestsMoveBetweenReleases(t *testing.T) {
	lab := labtest.Up(t, 3, releases("lang=de")...)
	fleet := openLab(t, lab)
	for name, c := range map[string]struct {
		oldest  int
		route   []int
		machine string
	}{
		"born on 11":             {0, []int{0, 1, 2, 0}, "pc-q35-5.2"},
		"born on 13":             {0, []int{2, 1, 0, 2}, "pc-q35-5.2"},
		"born on 13, without 11": {1, []int{2, 1, 2}, "pc-q35-7.2"},
	} {
		t.Run(name, func(t *testing.T) {
			at := fleet[c.route[0]]
			def := newGuest(t, at, fleet[c.oldest:])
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

// kinds are the definitions that differ in what QEMU must accept, with text that the running domain has and hasn't.
var kinds = map[string]struct {
	properties string
	change     func(*hypervisor.Definition)
	has, hasNo string
}{
	"common CPU": {has: "kvmclock", hasNo: "invtsc"},
	"host-model, hot-plug, UEFI": {
		properties: "hw_firmware_type=uefi hw_vif_multiqueue_enabled=true hw_disk_bus=scsi hw_watchdog_action=poweroff",
		change: func(d *hypervisor.Definition) {
			d.CPU, d.Most = "", hypervisor.HotplugLimits{VCPUs: 4, MemoryMiB: 512}
		},
		has: "OVMF_CODE_4M.fd", hasNo: ".ms.fd",
	},
	"Windows": {
		properties: "os_type=windows hw_time_hpet=true hw_vif_model=e1000e hw_boot_menu=true hw_input_bus=virtio",
		change: func(d *hypervisor.Definition) {
			d.Machine, d.Topology = "pc", hypervisor.Topology{Sockets: 1, Cores: 2, Threads: 1}
		},
		has: "<tlbflush state='on'",
	},
	"Secure Boot": {properties: "hw_firmware_type=uefi os_secure_boot=required", has: "OVMF_VARS_4M.ms.fd"},
}

// TestKVM starts each kind of definition paused, which works even with a KVM that can't run a whole guest.
func TestKVM(t *testing.T) {
	device, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0)
	if err != nil {
		t.Skip(err)
	}
	device.Close()
	lab := labtest.Up(t, 3, append(releases("kvm"), labtest.KVMIfUsable())...)
	fleet := openLab(t, lab)
	for _, m := range fleet {
		if !m.facts.KVM {
			t.Fatalf("%s offers no KVM", m.name)
		}
		for name, kind := range kinds {
			t.Run(m.name+"/"+name, func(t *testing.T) {
				lab, def := lab.ForTest(t), newGuest(t, m, fleet)
				def.VCPUs, def.MemoryMiB, def.Properties = 2, 128, map[string]string{}
				def.NICs = []hypervisor.NIC{{MAC: "02:4e:50:00:00:01", Kind: hypervisor.NetworkBridge, Source: "br0"}}
				for property := range strings.FieldsSeq(kind.properties) {
					name, value, _ := strings.Cut(property, "=")
					def.Properties[name] = value
				}
				if kind.change != nil {
					kind.change(&def)
				}
				must(t, m.conn.DefineDomain(t.Context(), def))
				lab.Virsh(m.name, "start", "--paused", def.Name)
				text := lab.Virsh(m.name, "dumpxml", def.Name)
				must(t, m.conn.DestroyDomain(t.Context(), def.UUID))
				if !strings.Contains(text, kind.has) || kind.hasNo != "" && strings.Contains(text, kind.hasNo) {
					t.Errorf("want %q and no %q in %s", kind.has, kind.hasNo, text)
				}
			})
		}
	}
	t.Run("the probe agrees with a real boot", func(t *testing.T) {
		fault, err := fleet[1].conn.ProbeKVM(t.Context())
		must(t, err)
		t.Log(fault)
		if boots := lab.VirtType == "kvm"; boots != (fault == "") {
			t.Errorf("fault %q, although the lab's guest boots with %s", fault, lab.VirtType)
		}
		if left := strings.TrimSpace(lab.ForTest(t).Virsh("kvm2", "list", "--name")); left != "" {
			t.Errorf("the probe left %s", left)
		}
	})
}
