package lang

import (
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
)

// baseSpec declares the blocks that the tests below refer to.
const baseSpec = `
host "a1" { uri = "sim://a1" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "10GiB"
}
image "os" { source = "/srv/os.qcow2" }
network "lan" {
  bridge          = "br0"
  cidr            = "10.1.0.0/24"
  gateway         = "10.1.0.1"
  allocation_pool = ["10.1.0.10", "10.1.0.30"]
}
`

// valueCase is a fragment of a spec and the diagnostic that it should cause.
type valueCase struct {
	text string
	says string // "error" or "warning", then part of the message; empty for no diagnostic
}

// checkCases wraps each case's text into a block and loads it with baseSpec.
func checkCases(t *testing.T, wrap func(string) string, cases []valueCase) {
	t.Helper()
	for _, tc := range cases {
		f, diags := load(t, map[string]string{"a.np.hcl": baseSpec + wrap(tc.text)}, Options{Version: "0.1.0"})
		severity, part, _ := strings.Cut(tc.says, " ")
		switch {
		case tc.says == "" && len(diags) > 0:
			t.Errorf("%s: want no word, there is:\n%s", tc.text, diagnosticsText(f, diags))
		case tc.says == "":
		case len(diags) != 1 || (diags[0].Severity == hcl.DiagError) != (severity == "error") ||
			!strings.Contains(diags[0].Summary+"\n"+diags[0].Detail, part):
			t.Errorf("%s: want one %s with %q, there is:\n%s", tc.text, severity, part, diagnosticsText(f, diags))
		}
	}
}

func inInstance(s string) string {
	return "instance \"web\" {\n flavor = flavor.small\n image = image.os\n" + s + "\n}"
}
func inNIC(s string) string     { return inInstance("nic {\n network = network.lan\n" + s + "\n}") }
func inFlavor(s string) string  { return "flavor \"f\" {\n vcpus = 1\n" + s + "\n}" }
func inSpecs(s string) string   { return inFlavor("ram = \"1GiB\"\nextra_specs = {" + s + "}") }
func inHost(s string) string    { return "host \"b1\" {\n" + s + "\n}" }
func inNetwork(s string) string { return "network \"n\" {\n" + s + "\n}" }
func inImage(s string) string {
	return "image \"i\" {\n source = \"/srv/i.qcow2\"\n properties = {" + s + "}\n}"
}

func TestLocks(t *testing.T) {
	checkCases(t, inInstance, []valueCase{
		{`locked = "no"`, "error locked = false"},
		{`locked = "No"`, "error locked = false"},
		{`locked = "off"`, "error locked = false"},
		{`locked = "FALSE"`, "error locked = false"},
		{`locked = "0"`, "error locked = false"},
		{`locked = "true"`, "error locked = true"},
		{`locked = "audit until May"`, ""},
		{`locked = "no changes before May"`, ""},
		{`locked = false`, ""},
		{`locked = true`, ""},
	})
	checkCases(t, inNIC, []valueCase{
		{`port_security = "no"`, "error Write false"}, {`port_security = "on"`, "error Write true"},
	})
}

func TestNICModels(t *testing.T) {
	checkCases(t, inNIC, []valueCase{
		{`model = "virtio"`, ""},
		{`model = "e1000e"`, ""},
		{`model = "Virtio"`, "error Did you mean virtio?"},
		{`model = "virtio-nic"`, "error Did you mean virtio?"},
		{`model = "virtio-net-pci"`, "error Did you mean virtio?"},
		{`model = "E1000"`, "error Did you mean e1000?"},
		{`model = "vmxnet"`, "error Did you mean vmxnet3?"},
		{`model = "intel"`, "error it is virtio, e1000"},
	})
}

func TestGuestNames(t *testing.T) {
	checkCases(t, inInstance, []valueCase{
		{`name = "web.example.org"`, ""},
		{`name = "web..example"`, "error two dots in a row"},
		{`name = "web-.example"`, "error begins or ends with -"},
		{`name = "` + strings.Repeat("a", 63) + `"`, ""},
		{`name = "` + strings.Repeat("a", 64) + `"`, "error at most 63"},
		{`name = "` + strings.Repeat("a", 30) + "." + strings.Repeat("b", 34) + `"`, "error at most 64"},
	})
	checkCases(t, func(key string) string { return inInstance("for_each = toset([\"" + key + "\"])") }, []valueCase{
		{"a", ""}, {"a..b", "warning name ="}, {strings.Repeat("a", 70), "warning name ="},
	})
}

func TestURIs(t *testing.T) {
	inURI := func(s string) string {
		return strings.Replace(baseSpec, "sim://a1", "qemu:///system", 1) + inHost(`uri = "`+s+`"`)
	}
	for _, tc := range []valueCase{
		{"qemu+ssh://root@[fd00::1]/system", ""},
		{"qemu+ssh://root@[fd00::1]:22/system", ""},
		{"qemu+ssh://root@fd00::1/system", `error "qemu+ssh://root@[fd00::1]/system"`},
		{"qemu+ssh://root@2001:db8::abcd/system", `error "qemu+ssh://root@[2001:db8::abcd]/system"`},
		{"qemu+tls://2001:db8::1:16514/system", `error "qemu+tls://[2001:db8::1]:16514/system"`},
		{"qemu+tcp://fe80::1%eth0/system", `error "qemu+tcp://[fe80::1%25eth0]/system"`},
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": inURI(tc.text)}, Options{})
		if part := strings.TrimPrefix(tc.says, "error "); diags.HasErrors() != (tc.says != "") ||
			!strings.Contains(diagnosticsText(f, diags), part) {
			t.Errorf("%s: want %q, there is:\n%s", tc.text, part, diagnosticsText(f, diags))
		}
	}
}

func TestInvalidMachineTypes(t *testing.T) {
	checkCases(t, inImage, []valueCase{
		{`hw_machine_type = "q35"`, ""},
		{`hw_machine_type = "pc-q35-8.2"`, ""},
		{`hw_machine_type = "pc-i440fx-rhel7.6.0"`, ""},
		{`hw_machine_type = "Q35"`, "error Did you mean q35?"},
		{`hw_machine_type = "i440fx"`, "error Did you mean pc?"},
		{`hw_machine_type = "q35-8.2"`, "error Did you mean pc-q35-8.2?"},
		{`hw_machine_type = "vmx-13"`, "error want q35, pc"},
		{`os_secure_boot = "required"`, `error hw_firmware_type = "uefi"`},
		{`os_secure_boot = "required", hw_firmware_type = "bios"`, `error hw_firmware_type = "uefi"`},
		{`os_secure_boot = "required", hw_firmware_type = "uefi"`, ""},
		{`os_secure_boot = "required", hw_firmware_type = "uefi", hw_machine_type = "pc"`, "error Write q35"},
		{`os_secure_boot = "optional"`, ""},
		{`hw_disk_bus = "ide"`, "error Write sata"},
		{`hw_disk_bus = "ide", hw_machine_type = "pc"`, ""},
	})
}

func TestBridgesThatLinuxCantHave(t *testing.T) {
	checkCases(t, inNetwork, []valueCase{
		{`bridge = "br0.120"`, ""},
		{`bridge = "br-storage-0123"`, ""},
		{`bridge = "br-storage-01234"`, "error at most 15"},
		{`bridge = "my bridge"`, "error no slash"},
		{`bridge = "br0:1"`, "error no slash"},
		{`bridge = "br/0"`, "error no slash"},
	})
	checkCases(t, inHost, []valueCase{
		{"uri = \"sim://b1\"\nbridge_mappings = { lan = \"br-of-the-storage\" }", "error lan: "},
	})
}

func TestImplausibleSizes(t *testing.T) {
	checkCases(t, inFlavor, []valueCase{
		{"ram = 32\ndisk = 200", `warning ram = 32 is 32 MiB: plain numbers are MiB here, as in Nova. Write "32GiB"`},
		{"ram = \"32\"\ndisk = 200", "warning 32 MiB"},
		{"ram = 4", "warning 4 MiB"},
		{"ram = 128\ndisk = 100", "warning 128 MiB"},
		{"ram = 128\ndisk = 1", ""},
		{"ram = 64\ndisk = 1", ""},
		{"ram = 64", ""},
		{"ram = \"32MiB\"\ndisk = 200", ""},
		{"ram = 512\ndisk = 20", ""},
		{"ram = 2048\ndisk = 20", ""},
		{"ram = 2048\ndisk = 20480",
			`warning disk = 20480 is 20 TiB: plain numbers are GiB here, as in Nova. Write "20480MiB"`},
		{"ram = 2048\ndisk = 200000", "warning 195.3 TiB"},
		{"ram = 2048\ndisk = \"20TiB\"", ""},
		{"ram = 2048\nephemeral = 20480", "warning ephemeral = 20480"},
		{"ram = 2048\nswap = 4", "warning swap = 4 is 4 MiB"},
		{"ram = 2048\nswap = 512", ""},
		{"ram = \"32MiB\"\nmax_ram = 64\ndisk = 200", "warning max_ram = 64"},
	})
	checkCases(t, func(s string) string { return s }, []valueCase{
		{"volume \"v\" { size = 102400 }", "warning 100 TiB"},
		{"volume \"v\" { size = 500 }", ""},
		{"image \"i\" {\nsource = \"/i\"\nmin_ram = 2\n}", "warning 2 MiB"},
		{"host \"b\" {\nuri = \"sim://b\"\nreserved_host_memory = 4\n}", "warning 4 MiB"},
		{"host \"b\" {\nuri = \"sim://b\"\ncapacity { ram = 64 }\n}", "warning 64 MiB"},
		{"host \"b\" {\nuri = \"sim://b\"\nreserved_host_disk = 20480\n}",
			"warning reserved_host_disk = 20480 is 20 TiB"},
		{"host \"b\" {\nuri = \"sim://b\"\ncapacity { ram = 65536 }\n}", ""},
		// The warning appears only once.
		{"flavor \"a\" {\n for_each = { x = 32, y = 16 }\n vcpus = 1\n ram = each.value\n disk = 200\n}",
			"warning 32 MiB"},
	})
}

func TestAddressesForGuests(t *testing.T) {
	checkCases(t, inNIC, []valueCase{
		{`fixed_ip = "10.1.0.255"`, "warning broadcast"},
		{`fixed_ip = "10.1.0.0"`, "warning itself"},
		{`fixed_ip = "10.1.0.1"`, "error gateway"},
		{`fixed_ip = "10.1.0.5/24"`, `error Write "10.1.0.5"`},
		{`fixed_ip = "10.1.0.254"`, ""},
	})
	checkCases(t, inNetwork, []valueCase{
		{"bridge = \"br1\"\ncidr = \"10.1.0.0/24\"\nallocation_pool = [\"10.1.0.0\", \"10.1.0.3\"]", ""},
		{"bridge = \"br1\"\ncidr = \"10.1.0.0/24\"\nallocation_pool = [\"10.1.0.253\", \"10.1.0.255\"]", ""},
		{"bridge = \"br1\"\ncidr = \"10.1.0.0/24\"\nallocation_pool = [\"10.1.0.255\", \"10.1.0.255\"]",
			"warning no other"},
		{"bridge = \"br1\"\ncidr = \"fd00::/64\"\nallocation_pool = [\"fd00::\", \"fd00::9\"]", ""},
		{"bridge = \"br1\"\ncidr = \"10.1.0.0/31\"\nallocation_pool = [\"10.1.0.0\", \"10.1.0.1\"]", ""},
		{"bridge = \"br1\"\ncidr = \"10.1.0.0/24\"\ngateway = \"10.1.0.255\"", "warning reach nothing"},
		{"bridge = \"br1\"\ncidr = \"fd00::/64\"\ngateway = \"fd00::\"", ""},
	})
	checkCases(t, inInstance, []valueCase{
		{"nic {\nnetwork = network.lan\nfixed_ip = \"10.1.0.9\"\n}\nnic {\nnetwork = network.lan\n" +
			"fixed_ip = \"10.1.0.9\"\n}", "error both have"},
	})
}

func TestExtraSpecsWithoutAnEffect(t *testing.T) {
	checkCases(t, inSpecs, []valueCase{
		{`"aggregate_instance_extra_specs:ssd" = "true"`, ""},
		{`"capabilities:arch" = "x86_64", ssd = "true"`, ""},
		{`"hw:cpu_policy" = "dedicated"`, ""},
		{`"hw:cpu_max_sockets" = "1"`, `error "hw:cpu_sockets"`},
		{`"hw:cpu_max_threads" = "1"`, `error "hw:cpu_threads"`},
		{`"hw:cpu_socket" = "1"`, `error hw:cpu_sockets`},
		{`"resources1:PCPU" = "2"`, `error "hw:cpu_policy" = "dedicated"`},
		{`"resources:VGPU" = "1"`, `error "pci_passthrough:alias"`},
		{`"hw:machine_type" = "pc"`, `error Write hw_machine_type`},
		{`"hw:locked_memory" = "true"`, `error xml_patch`},
		{`hw_cpu_policy = "dedicated"`, `warning Did you mean "hw:cpu_policy"?`},
		{`hw_vendor = "acme"`, ""},
		{`"hw:cpu_policy" = "shared"`, ""},
		{`"pci_passthrough:alias" = "a100"`, "error aliases with counts"},
		{`"trait:HW_CPU_X86_AVX512F" = "required", "trait:CUSTOM_A" = "forbidden"`, ""},
		{`"trait:CUSTOM_A" = "yes"`, "error required or forbidden"},
		{`"trait:STORAGE_DISK_SSD" = "forbidden"`, "error don't report"},
		{`"trait1:CUSTOM_A" = "required"`, "error anywhere"},
		{`"hw:tpm_version" = "2"`, `error "1.2" or "2.0"`},
		{`"hw:tpm_version" = "1.2", "hw:tpm_model" = "tpm-crb"`, "error only in version 2.0"},
		{`"os:secure_boot" = "yes"`, "error optional or required"},
		{`"resources:VGPU" = "1"`, "error anywhere"},
		{`"quota:cpu_shares" = "512", "quota:cpu_quota" = -1, "quota:vif_inbound_average" = 9`, ""},
		{`"quota:cpu_period" = 999`, "error from 1000 to"},
		{`"quota:vif_inbound_average" = 9, "quota:vif_outbound_peak" = 9`, "error vif_outbound_average"},
		{`"quota:cpu_limit" = 1`, "error anywhere"},
		{`"quota:disk_total_iops_sec" = 5, "quota:disk_read_iops_sec" = 0, "quota:disk_read_bytes_sec" = 9`, ""},
		{`"quota:disk_total_iops_sec" = 5, "quota:disk_write_iops_sec" = 1`, "error exclude each other"},
		{`"quota:disk_read_bytes_sec" = "10MB"`, "error whole number"},
		{`"quota:disk_read_bytes_sec" = -1`, "error whole number"},
		{`"quota:disk_read_bytes_sec" = "1000000000000001"`, "error whole number"},
		{`"quota:disk_read_iops" = 1`, "error quota:disk_read_iops_sec"},
		{`"hw:boot_menu" = "true"`, "error Write hw_boot_menu in the properties of the image"},
		{`"aggregate_instance_extra_spec:ssd" = "true"`, "error Did you mean aggregate_instance_extra_specs?"},
		{`"billing:class" = "gold"`, `warning "billing:class"`},
	})
	checkCases(t, inImage, []valueCase{
		{`os_distro = "debian", hw_qemu_guest_agent = "yes"`, ""},
		{`hw_tpm_version = "2.0"`, ""},
		{`vif_model = "e1000"`, "warning did you mean hw_vif_model?"},
		{`hw_disk_buss = "sata"`, "warning did you mean hw_disk_bus?"},
		{`"trait:HW_CPU_X86_SGX" = "required"`, "error don't report"},
		{`hw_mem_encryption = "true"`, "error without it"},
	})
}

func TestSettingsInTheWrongBlock(t *testing.T) {
	inAggregate := func(s string) string {
		return "zone \"az2\" {}\nhost \"b1\" {\n uri = \"sim://b1\"\n zone = zone.az2\n}\naggregate \"g\" {\n" + s +
			"\n}"
	}
	checkCases(t, inAggregate, []valueCase{
		{"hosts = [host.a1]\nmetadata = { availability_zone = \"az1\" }",
			"error zone \"az1\" {}\n\nand\n\n  zone = zone.az1\n\nin host.a1"},
		{"hosts = [host.a1]\nmetadata = { availability_zone = \"az2\" }",
			"error Write\n\n  zone = zone.az2\n\nin host.a1"},
		{"hosts = [host.b1]\nmetadata = { availability_zone = \"az2\" }", ""},
		{"metadata = { cpu_allocation_ratio = \"4\" }", "warning cpu_allocation_ratio = 4"},
		{"metadata = { ssd = \"true\" }", ""},
	})
	checkCases(t, inHost, []valueCase{
		{"uri = \"sim://b1\"\nfence { agent = \"fence_ipmilan\" }", "warning fencing { enabled = true }"},
	})
}

// A reader of the file can't see that these names differ.
func TestNamesWithInvisibleCharacters(t *testing.T) {
	checkCases(t, inNetwork, []valueCase{{"bridge = \"br0\u200b\"", `warning "br0\u200b"`}})
	checkCases(t, func(s string) string { return s }, []valueCase{
		{"pool \"p\" { path = \"/srv/vms \" }", "warning ends with a space"},
		{"zone \"a\u00a0\" {}", "warning U+00A0"},
		{"zone \"a b\" {}", ""},
		{"keypair \"k\" { public_key = \"ssh-ed25519 " +
			"AAAAC3NzaC1lZDI1NTE5AAAAIIPUiNwL1IKJTTTkmVrNTTBYzCTqEfLiOPn8yYHTOHTU ann\\n\" }", ""},
	})
}

func TestSubnetsWithoutALength(t *testing.T) {
	checkCases(t, func(s string) string {
		return "security_group \"g\" {\n ingress { cidr_blocks = [\"" + s + "\"] }\n}"
	}, []valueCase{
		{"0.0.0.0", `error "0.0.0.0/0" for everybody`},
		{"::", `error "::/0" for everybody`},
		{"10.0.0.0", `warning "10.0.0.0/24"`},
		{"fd00::", `warning "fd00::/64"`},
		{"0.0.0.0/0", ""}, {"10.0.0.5", ""}, {"10.0.0.0/32", ""}, {"fd00::5", ""},
	})
}

// One mistake causes no follow-up diagnostics.
func TestOneMessagePerMistake(t *testing.T) {
	checkCases(t, inNetwork, []valueCase{{"bridge = br0", `error write it in quotes: "br0"`}})
	checkCases(t, func(s string) string { return "scheduler {\n filters = [" + s + "]\n}" }, []valueCase{
		{`"RamFilter"`, "error Write ram."},
		{`"IoOpsFilter", "nope"`, "error Write io_ops."},
		{`"ServerGroupAntiAffinityFilter"`, "error Write server_group_anti_affinity."},
		{`"core"`, ""},
	})
	checkCases(t, inImage, []valueCase{{`hypervisor_type = "kvm"`, ""}, {`vm_mode = "hvm"`, ""}})
}

func TestReferencesInJSON(t *testing.T) {
	f, diags := load(t,
		map[string]string{"a.np.json": `{"host": {"a": {"uri": "sim://a", "zone": "zone.z"}}, "zone": {"z": {}}}`},
		Options{})
	if said := diagnosticsText(f, diags); !strings.Contains(said, `Write "${zone.z}".`) {
		t.Error(said)
	}
	for in, want := range map[string]string{
		"#!/bin/sh\\necho \\\"a\\\" ${HOME}": "write $${HOME}", "#!/bin/sh\\necho ${host}": "write $${host}",
		"${flavor.small.name}": "",
	} {
		f, diags := load(t,
			map[string]string{"b.np.hcl": baseSpec,
				"a.np.json": `{"instance": {"a": {"flavor": "${flavor.small}", "image": "${image.os}", ` +
					`"metadata": {"x": "` + in + `"}}}}`}, Options{})
		if said := diagnosticsText(f, diags); !strings.Contains(said, want) || want == "" && said != "" {
			t.Errorf("%s: %s, want %s", in, said, want)
		}
	}
}

func TestAdviceCanBeFollowed(t *testing.T) {
	script := func(line string) string { return "user_data = <<EOF\n#!/bin/bash\n" + line + "\nEOF" }
	checkCases(t, inInstance, []valueCase{
		{script("echo ${#a[@]}"), "error write $${#a[@]}"},
		{script("echo ${#x}\nls"), "error write $${#x}"},
		{script("echo ${x#*/}"), "error write $${x#*/}"},
		{script("echo ${x//a/b}"), "error write $${x//a/b}"},
		{script("echo $${#a[@]}"), ""},
		{`state = off`, `error state is "running", "stopped"`},
		{`state = Stopped`, `error state is "running", "stopped"`},
		{`state = stopped`, `error in quotes: "stopped"`},
		{`user_data = "#!/bin/sh\r\nls\r\n"`, `warning End lines with \n`},
		{`user_data = "#!/bin/sh\nprintf 'a\r\n'\n"`, ""},
	})
}

func TestWrappingKeepsCommandsWhole(t *testing.T) {
	const command = "`novaplan stop 'instance.a[\"b  c\"]'`,"
	if got := wrapText("First of all run "+command+" then wait.", 30); got != "First of all run\n"+command+
		"\nthen wait." {
		t.Errorf("got\n%s", got)
	}
}
