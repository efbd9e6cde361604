//go:build lab

package baseline_test

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Numbers from linux/kvm.h.
const (
	kvmCheckExtension = 0xae03
	kvmCapHyperV      = 44
	kvmCapSMM         = 117
)

// kernelHas reports whether this machine's KVM has an extension. It skips the test if there is no KVM.
func kernelHas(t *testing.T, extension uintptr) bool {
	device, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0)
	if err != nil {
		t.Skip(err)
	}
	defer device.Close()
	has, _, errno := syscall.Syscall(syscall.SYS_IOCTL, device.Fd(), kvmCheckExtension, extension)
	return errno == 0 && has > 0
}

// TestKVM starts each kind of definition paused, which works even with a KVM that can't run a whole guest.
func TestKVM(t *testing.T) {
	tier.Of(t, tier.All)
	hasHyperV, hasSMM := kernelHas(t, kvmCapHyperV), kernelHas(t, kvmCapSMM)
	lab := labtest.Up(t, 3, append(releases("kvm"), labtest.KVMIfUsable())...)
	fleet := openLab(t, lab)
	for _, m := range fleet {
		t.Run(m.name+"/common CPU, hot-plug, UEFI", func(t *testing.T) {
			def := newGuest(t, m, fleet, "hw_firmware_type=uefi hw_vif_multiqueue_enabled=true hw_disk_bus=scsi")
			def.Most = hypervisor.HotplugLimits{VCPUs: 4, MemoryMiB: 512}
			startPaused(t, lab, m, def, "<domain type='kvm'", "kvmclock", "OVMF_CODE_4M.fd", "queues='2'")
		})
		t.Run(m.name+"/host-model, Windows", func(t *testing.T) {
			def := newGuest(t, m, fleet, "os_type=windows hw_time_hpet=true hw_vif_model=e1000e hw_input_bus=virtio")
			def.CPU, def.Machine, def.Topology = "", "pc", hypervisor.Topology{Sockets: 1, Cores: 2, Threads: 1}
			switch {
			case hasHyperV:
				startPaused(t, lab, m, def, "hypervclock", "<stimer state='on'", "<tlbflush state='on'")
			case m.facts.Libvirt < 9_000_000:
				t.Skip("the kernel has no Hyper-V support, and this libvirt can't tell")
			default:
				startPaused(t, lab, m, def, "localtime")
			}
		})
		t.Run(m.name+"/Secure Boot", func(t *testing.T) {
			def := newGuest(t, m, fleet, "hw_firmware_type=uefi os_secure_boot=required hw_watchdog_action=poweroff")
			if !hasSMM {
				t.Log("the kernel's KVM has no SMM, so this guest is emulated")
				def.VirtType, def.CPU = "qemu", ""
			}
			startPaused(t, lab, m, def, "OVMF_VARS_4M.ms.fd")
		})
	}
	t.Run("the probe agrees with a real boot", func(t *testing.T) {
		if forced := os.Getenv("NOVAPLAN_LAB_VIRT_TYPE"); forced != "" && forced != "auto" {
			t.Skip("the lab was told its type, so it has tried no boot")
		}
		fault, err := fleet[1].conn.ProbeKVM(t.Context())
		must(t, err)
		if boots := lab.VirtType == "kvm"; boots != (fault == "") {
			t.Errorf("fault %q, although the lab's guest boots with %s", fault, lab.VirtType)
		}
		if left := lab.ForTest(t).Virsh("kvm2", "list", "--all", "--name"); strings.Contains(left, "probe") {
			t.Errorf("the probe left %s", left)
		}
	})
}

// startPaused has QEMU build the machine, and checks that its XML then contains the wanted texts.
func startPaused(t *testing.T, lab *labtest.Lab, m member, def hypervisor.Definition, wanted ...string) {
	t.Helper()
	def.VCPUs, def.MemoryMiB = 2, 128
	must(t, m.conn.DefineDomain(t.Context(), def))
	lab.ForTest(t).Virsh(m.name, "start", "--paused", def.Name)
	text := lab.ForTest(t).Virsh(m.name, "dumpxml", def.Name)
	must(t, m.conn.DestroyDomain(t.Context(), def.UUID))
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("want %s in %s", want, text)
		}
	}
}
