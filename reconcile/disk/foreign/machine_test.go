package foreign

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
)

// outcome prints what a machine's instance would get, or the error.
func outcome(a *Appliance, err error) string {
	if err != nil {
		return err.Error()
	}
	words := []string{fmt.Sprintf("name=%s size=%d/%d/%d uuid=%s cloud-init=%t",
		a.Name, a.VCPUs, a.CoresPerSocket, a.MemoryMiB, a.UUID, a.WantsCloudInit), summary(a)}
	fit := a.Fit(nil)
	for _, p := range fit.Properties {
		words = append(words, p[0]+"="+p[1])
	}
	for i, c := range a.Cards {
		words = append(words, fmt.Sprintf("<%s %s %s %d>", fit.Models[i], c.Network, c.MAC, c.Slot))
	}
	return strings.Join(slices.Concat(words, a.Dropped, fit.Notes, a.Notes, a.Refusals), " ")
}

const (
	vmxDisk = "scsi0.present = TRUE\nscsi0:0.present = \"TRUE\"\nscsi0:0.fileName = \"a.vmdk\"\n"
	vmxUUID = `uuid.bios = "56 4d 01 02 03 04 05 06-07 08 09 0a 0b 0c 0d 0e";`
	asIs    = "564d0102-0304-0506-0708-090a0b0c0d0e"
	swapped = "02014d56-0403-0605-0708-090a0b0c0d0e"
	onIDE   = "scsi0.present=false;ide0:0.present=true;ide0:0.fileName=i.vmdk;"
)

// vmxSettings maps the lines that follow vmxDisk, divided by semicolons, to a part of their outcome.
var vmxSettings = map[string]string{
	"NUMVCPUS = 4;MemSize = \"8192\" # more;cpuid.coresPerSocket=2":      "size=4/2/8192",
	`displayName = "a |22b|22 |7C # c"`:                                  `name=a "b" | # c size`,
	".encoding = \"windows-1252\";displayName = \"B\xfcro \x80\"":        "name=Büro €",
	".encoding=GBK;displayName=\"64 \xce\xbb\"":                          "name=64 位 ",
	"displayName=\"\x83|7C\x95\x5c\";.encoding=Shift_JIS":                "name=ポ表 ",
	".encoding=windows-949-2000;displayName=\xc7\xd1":                    "name=한 ",
	".encoding=windows-1251;displayName=\xd1\xea":                        "name=Ск ",
	".encoding=UTF-8;displayName=Büro":                                   "name=Büro ",
	".encoding=EBCDIC;displayName=\xd1":                                  "line 5: this isn't UTF-8",
	"displayName=B\xfcro":                                                "line 4: this isn't UTF-8",
	strings.ReplaceAll(vmxUUID, " ", "\u00a0"):                           asIs,
	"vhv.enable=TRUE;vvtd.enable=TRUE;vm.genid=-77;vpmc.enable=FALSE":    "nested virtualisation the generation ID the IOMMU Its",
	"sched.scsi0:0.throughputCap=500;bios.bootOrder=cdrom,ethernet0,hdd": "network first the limits of its disks' IOPS",
	"sched.scsi0:0.throughputCap=off;bios.bootOrder=hdd,ethernet0":       "hw_disk_bus=sata Its disks",
	`displayName = "cut`:                                                 "line 4 is not of the form",
	`encryption.keySafe = "vmware:key/list"`:                             "is encrypted",
	`checkpoint.vmState = "a.vmss"`:                                      "is suspended",
	"guestOS = arm-debian12-64":                                          "is an ARM machine",

	vmxUUID + "virtualHW.version=11":                             asIs,
	vmxUUID + "virtualHW.version=11;firmware=efi":                swapped,
	vmxUUID + "virtualHW.version=12":                             swapped,
	vmxUUID + "virtualHW.version=19;acpi.smbiosVersion2.7=FALSE": asIs,
	vmxUUID + "virtualHW.version=8;guestOS=winnetstandard":       swapped,

	"scsi0.virtualDev=pvscsi":                                         "hw_disk_bus=scsi hw_scsi_model=vmpvscsi",
	"scsi0.virtualDev=pvscsi;firmware=efi":                            "hw_firmware_type=uefi hw_disk_bus=sata",
	"scsi0.virtualDev=lsisas1068;guestOS=windows9-64":                 "hw_scsi_model=lsisas1068",
	"scsi0.virtualDev=lsisas1068;guestOS=winvista;sata0.present=true": "windows hw_disk_bus=sata",
	"scsi0.virtualDev=lsilogic;guestOS=darwin19-64":                   "vmdk hw_disk_bus=sata",
	"firmware=efi;uefi.secureBoot.enabled=TRUE":                       "os_secure_boot=required",
	onIDE:                        "i.vmdk:vmdk hw_disk_bus=ide hw_machine_type=pc",
	onIDE + "sata0.present=true": "hw_disk_bus=sata",

	"scsi0:10.present=true;scsi0:10.fileName=c;scsi0:2.present=true;scsi0:2.fileName=b": "a.vmdk:vmdk b:vmdk c:",
	"nvme0:0.present=true;nvme0:0.fileName=n.vmdk;bios.hddOrder=nvme0:0":                "n.vmdk:vmdk a.vmdk:vmdk",
	"nvme0:0.present=true;nvme0:0.fileName=n.vmdk":                                      "doesn't say which boots",
	"ide1:0.present=true;ide1:0.deviceType=cdrom-raw;ide1:0.fileName=auto detect":       "CD-ROM drive ide1:0",

	"ethernet0.present=true;ethernet0.virtualDev=vmxnet3;scsi0.virtualDev=pvscsi":                   "<vmxnet3   192>",
	"ethernet0.present=true;ethernet0.virtualDev=vmxnet3;nvme0.present=true":                        "<vmxnet3   160>",
	"ethernet0.present=true;ethernet0.virtualDev=e1000e":                                            "<e1000e   160>",
	"ethernet0.present=true;ethernet0.virtualDev=vmxnet;usb.present=true":                           "<e1000   33>",
	"ethernet4.present=true;ethernet4.pciSlotNumber=1184;ethernet4.networkName=VM Network":          "VM Network  161>",
	"ethernet0.present=true;ethernet0.generatedAddress=00:0C:29:0:0:1":                              "is no MAC",
	"ethernet0.present=true;ethernet0.addressType=vpx;ethernet0.generatedAddress=00:50:56:AB:00:01": "00:50:56:ab:00:01",

	"pciPassthru0.present=true;sched.mem.min=512;new1.present=true": "memory the device new1 the passed-through device",
	"vtpm.present=true":                 "Its TPM is not imported",
	"scsi0:0.sharing=multi-writer":      "may be shared",
	"guestinfo.userdata=":               "cloud-init=true",
	"guestinfo.userdata=I2Nsb3VkLWNvbg": "cloud-init=false",

	"guestinfo.userdata=;ethernet0.present=true;ethernet0.address=00:50:56:00:00:01": "cloud-init=false",
}

func TestVMX(t *testing.T) {
	for settings, want := range vmxSettings {
		text := vmxDisk + strings.ReplaceAll(settings, ";", "\n")
		bom := "\ufeff"
		if strings.Contains(text, ".encoding") {
			bom = ""
		}
		for _, spelling := range []string{text, bom + strings.ReplaceAll(text, "\n", " \r\n")} {
			if got := outcome(ParseVMX([]byte(spelling))); !strings.Contains(got, want) {
				t.Errorf("%q: %s, want %s", settings, got, want)
			}
		}
	}
}

// item returns an Item of a resource type, with pairs of elements and their texts.
func item(kind int, pairs ...string) string {
	text := fmt.Sprintf("<Item><ResourceType>%d</ResourceType>", kind)
	for pair := range slices.Chunk(pairs, 2) {
		text += fmt.Sprintf("<%s>%s</%[1]s>", pair[0], pair[1])
	}
	return text + "</Item>"
}

func TestMachineOfAnOVF(t *testing.T) {
	const (
		vSphere = `<System><VirtualSystemType>vmx-19</VirtualSystemType></System>`
		slot    = `<Config key="slotInfo.pciSlotNumber" value="224"/></Item>`
		vbox    = `<Machine uuid="{` + asIs + `}" name="b"><SmbiosUuidLittleEndian enabled="true"/><Adapter/>
<Adapter enabled="true" MACAddress="080027AABBCC" type="virtio"/></Machine>`
	)
	on := func(kind int, model string) string {
		return item(kind, "InstanceID", "3", "ResourceSubType", model) + drive(8, "ovf:/disk/a", 3, 0)
	}
	card := item(10, "ResourceSubType", "VmxNet3", "Connection", "lan")
	sized := func(id, n string) string {
		return strings.Replace(item(3, "VirtualQuantity", n), "<Item", `<Item configuration="`+id+`"`, 1)
	}
	for _, c := range [][2]string{
		{item(3, "VirtualQuantity", "4", "CoresPerSocket", "2") +
			item(4, "VirtualQuantity", "3", "AllocationUnits", "byte * 2^30"), "size=4/2/3072"},
		{item(3, "num_of_sockets", "2", "cpu_per_socket", "3") +
			item(4, "VirtualQuantity", "512", "AllocationUnits", "MegaBytes"), "size=6/3/512"},
		{`<DeploymentOptionSection><Configuration id="s"/><Configuration id="m" default="true"/>
</DeploymentOptionSection>` + sized("s", "1") + sized("m", "2") + sized("l", "8"), "size=2/"},
		{vSphere + `<Config key="uuid" value="` + asIs + `"/>`, swapped},
		{vSphere + on(6, "VirtualSCSI") + card, "vmpvscsi hw_vif_model=vmxnet3 <vmxnet3 lan  192>"},
		{vSphere + strings.Replace(card, "</Item>", slot, 1), "<vmxnet3 lan  224>"},
		{`<OperatingSystemSection osType="windows2019srv_64Guest"/>` + on(6, "lsilogicsas") + efi,
			"os_type=windows hw_firmware_type=uefi hw_disk_bus=sata Its disks move from LSI Logic SAS"},
		{on(20, "vmware.nvme.controller"), "from NVMe to SATA"},
		{on(20, "VirtioSCSI"), "vmdk hw_disk_bus=scsi"},
		{card + vbox, "<virtio lan 08:00:27:aa:bb:cc 0>"},
		{vbox, swapped},
		{item(35, "ElementName", "sound") + item(1, "ResourceSubType", "vmware.vmci") + item(99, "Caption", "odd"),
			"sound odd Its"},
		{item(1, "ResourceSubType", "vmware.vtpm"), "Its TPM"},
		{`<Config key="nestedHVEnabled" value="true"/><Config key="flags.vvtdEnabled" value="false"/>
<BootOrderSection type="net"/><BootOrderSection type="disk"/>`, "sata nested virtualisation booting from the network"},
		{`<Machine name="b"><NestedHWVirt enabled="true"/><Order position="4" device="Network"/>
<Order position="1" device="HardDisk"/></Machine>`, "sata nested virtualisation Its"},
		{`<Property key="user-data" value=""/><Property key="instance-id" value="id-ovf"/>`, "cloud-init=true"},
		{`<Property key="ip" value="192.0.2.1"/>`, "properties (ip)"},
	} {
		if got := outcome(ParseOVF([]byte(twoDisks(c[0])))); !strings.Contains(got, c[1]) {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
}

func TestCardsShareOnlyNetworksThatTheyAreKnownToShare(t *testing.T) {
	networks := func(a *Appliance, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, c := range a.Cards {
			names = append(names, c.Network)
		}
		return strings.Join(names, "|")
	}
	for _, c := range [][3]string{
		{"connectionType=pvn pvnID=01", "connectionType=pvn pvnID=02", "LAN segment 01|LAN segment 02"},
		{"connectionType=pvn", "connectionType=pvn", "pvn card 1|pvn card 2"},
		{"connectionType=nat vnet=VMnet2", "connectionType=custom vnet=VMnet2 networkName=old", "nat|VMnet2"},
		{"networkName=old dvs.portgroupId=pg-1", "networkName=old dvs.portgroupId=pg-2", "pg-1|pg-2"},
		{"connectionType=bridged bsdName=en0", "connectionType=bridged bsdName=en1", "en0|en1"},
		{"networkName=lan", "networkName=lan connectionType=bridged", "lan|lan"},
	} {
		var text string
		for n, settings := range c[:2] {
			for setting := range strings.FieldsSeq(settings + " present=true") {
				text += fmt.Sprintf("ethernet%d.%s\n", n, setting)
			}
		}
		if got := networks(ParseVMX([]byte(text))); got != c[2] {
			t.Errorf("%s, want %s", got, c[2])
		}
	}
	const dmz = `<DisabledModes><InternalNetwork name="intnet"/></DisabledModes><InternalNetwork name="dmz"/>`
	for _, c := range [][4]string{
		{"Internal", `<InternalNetwork name="lan"/>`, dmz, "lan|dmz"},
		{"Internal", dmz, dmz, "dmz|dmz"},
		{"Internal", "", "", "Internal card 1|Internal card 2"},
		{"Bridged", `<BridgedInterface name="dmz"/>`, dmz, "dmz BridgedInterface|dmz InternalNetwork"},
		{"NAT", "<NAT/>", "<NAT/>", "NAT card 1|NAT card 2"},
	} {
		hardware := strings.Repeat(item(10, "Connection", c[0]), 2) + fmt.Sprintf(
			`<Machine name="m"><Adapter enabled="true">%s</Adapter><Adapter enabled="true">%s</Adapter></Machine>`, c[1], c[2])
		if got := networks(ParseOVF([]byte(twoDisks(hardware)))); got != c[3] {
			t.Errorf("%s, want %s", got, c[3])
		}
	}
}

func TestHardwareIsChosenFromWhatHostsHave(t *testing.T) {
	rhel := []string{"hw_vif_model=vmxnet3", "hw_scsi_model=vmpvscsi"}
	for _, c := range []struct {
		models string
		hosts  Hosts
		want   string
	}{
		{"VMXNET3 virtio", nil, "scsi virtio"},
		{"VmxNet2 VmxNet3 E1000e", nil, "scsi vmxnet3"},
		{"VmxNet3 E1000e", Hosts{rhel, nil}, "scsi e1000e"},
		{"VmxNet3", Hosts{rhel, nil}, "scsi vmxnet3"},
		{"VmxNet3", Hosts{rhel}, "sata e1000"},
	} {
		a, err := ParseOVF([]byte(twoDisks(item(6, "InstanceID", "3", "ResourceSubType", "VirtualSCSI") +
			drive(8, "ovf:/disk/a", 3, 0) + item(10, "ResourceSubType", c.models))))
		if err != nil {
			t.Fatal(err)
		}
		if fit := a.Fit(c.hosts); fit.Bus+" "+fit.Models[0] != c.want {
			t.Errorf("%s on %v: %+v, want %s", c.models, c.hosts, fit, c.want)
		}
	}
}

// No file makes the reader panic, and what it accepts can be written into a spec.
func FuzzVMX(f *testing.F) {
	for settings := range vmxSettings {
		f.Add(vmxDisk + strings.ReplaceAll(settings, ";", "\n"))
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseVMX([]byte(text))
		if err != nil || len(a.Disks) == 0 {
			return
		}
		if fit := a.Fit(nil); len(fit.Models) != len(a.Cards) || a.VCPUs < 1 || a.MemoryMiB < 0 {
			t.Errorf("%+v gets %+v", a.Machine, fit)
		}
		for _, c := range a.Cards {
			if _, err := net.ParseMAC(c.MAC); err != nil && c.MAC != "" || c.Slot < 0 || c.Slot >= 1<<13 {
				t.Errorf("%+v", c)
			}
		}
	})
}
