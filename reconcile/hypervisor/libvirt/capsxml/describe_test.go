package capsxml

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
)

// The documents in this file were written for these tests, after libvirt's schema. They stand for hosts that the lab
// can't run.

func describe(t *testing.T, capabilities, domain string) (Platform, hypervisor.HostInfo) {
	host, err := ParseHost("<capabilities>" + capabilities + "</capabilities>")
	if err != nil {
		t.Fatal(err)
	}
	dom, err := ParseDomain("<domainCapabilities><domain>kvm</domain>" + domain + "</domainCapabilities>")
	if err != nil {
		t.Fatal(err)
	}
	info := hypervisor.HostInfo{LibvirtVersion: 10_000_000, HypervisorVersion: 8_002_000}
	p := Describe(host, dom, &info)
	return p, info
}

func TestRHELWithoutFirmware(t *testing.T) {
	_, info := describe(t, `<host><cpu><arch>x86_64</arch></cpu></host>
		<guest><os_type>hvm</os_type><arch name='i686'><machine>other</machine></arch></guest>
		<guest><os_type>hvm</os_type><arch name='x86_64'><machine>pc-q35-rhel9.4.0</machine>
		  <machine canonical='pc-q35-rhel9.4.0'>q35</machine><machine>pc-q35-rhel8.6.0</machine></arch></guest>`,
		`<machine>pc-q35-rhel9.4.0</machine><arch>x86_64</arch><os><enum name='firmware'/></os>
		<cpu><mode name='host-model' supported='yes'><model fallback='forbid'>EPYC</model><vendor>AMD</vendor>
		  <maxphysaddr mode='passthrough' limit='48'/><feature policy='require' name='invtsc'/>
		  <feature policy='disable' name='svm'/></mode></cpu>
		<devices><graphics><enum name='type'><value>vnc</value></enum></graphics><video><enum name='modelType'>
		  <value>vga</value><value>cirrus</value><value>virtio</value><value>bochs</value></enum></video></devices>`)
	const cpu = "<cpu mode='custom' match='exact'><model fallback='forbid'>EPYC</model><vendor>AMD</vendor>" +
		"<feature policy='disable' name='svm'/></cpu>"
	if info.CPU != cpu {
		t.Errorf("CPU %s", info.CPU)
	}
	for name, prefix := range map[string]string{
		"spice": "false", "cpu_vendor": "AMD", "cpu_model": "EPYC",
		"machine_types":          "pc-q35-rhel8.6.0,pc-q35-rhel9.4.0,q35=pc-q35-rhel9.4.0",
		"unsupported_properties": "hw_firmware_type=uefi,hw_video_model=qxl,hw_video_model=vmvga,hw_vif_model=ne2k_pci",
	} {
		if got := info.Capabilities[name]; !strings.HasPrefix(got, prefix) {
			t.Errorf("%s is %q, want %q", name, got, prefix)
		}
	}
}

func TestArmGuestsStayWithTheirProcessor(t *testing.T) {
	arm := func(model string) (Platform, hypervisor.HostInfo) {
		return describe(t, `<host><cpu><arch>aarch64</arch><model>`+model+`</model><vendor>ARM</vendor></cpu></host>`,
			`<arch>aarch64</arch><cpu><mode name='host-passthrough' supported='yes'/>
			<mode name='host-model' supported='no'/></cpu>`)
	}
	_, info := arm("Neoverse-N1")
	cpu, err := cpuxml.Parse(info.CPU)
	if err != nil || cpu.Mode != cpuxml.Passthrough ||
		info.Capabilities["unsupported_properties"] != "hw_tpm_version=1.2,hw_tpm_version=2.0" {
		t.Fatalf("%+v, %v", info, err)
	}
	for model, want := range map[string]string{
		"Neoverse-N1": "", "": "", "Neoverse-V1": "the processor Neoverse-N1, it has Neoverse-V1",
	} {
		p, _ := arm(model)
		if lacks, decided := p.CompareCPU(cpu); !decided || lacks != want {
			t.Errorf("%q lacks %q, want %q", model, lacks, want)
		}
	}
}

func TestTPMsAndThreads(t *testing.T) {
	for backend, want := range map[string]string{
		"passthrough": "hw_tpm_version=1.2,hw_tpm_version=2.0", "emulator": "hw_tpm_version=1.2,hw_tpm_model=tpm-crb",
	} {
		_, info := describe(t, `<host><cpu><arch>x86_64</arch><topology cores='4' threads='2'/></cpu></host>`,
			`<devices><tpm supported='yes'><enum name='model'><value>tpm-tis</value></enum>
			<enum name='backendModel'><value>`+backend+`</value></enum>
			<enum name='backendVersion'><value>2.0</value></enum></tpm></devices>`)
		if c := info.Capabilities; c["unsupported_properties"] != want || c["cpu_threads"] != "2" {
			t.Errorf("with %s: %v", backend, c)
		}
	}
}
