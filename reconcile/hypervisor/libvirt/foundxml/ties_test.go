package foundxml_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

func domain(inside string) string {
	return "<domain xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>" + inside + "</domain>"
}

func device(text string) string { return "<devices>" + text + "</devices>" }

func args(list ...string) string {
	return "<qemu:commandline><qemu:arg value='" + strings.Join(list, "'/><qemu:arg value='") + "'/></qemu:commandline>"
}

func TestWhatTiesAGuestToItsHost(t *testing.T) {
	const move, both = "move", "move, snapshot"
	for _, c := range []struct{ xml, prevents, named string }{
		{device("<graphics type='vnc' listen='10.0.0.5'/>"), move, "10.0.0.5"},
		{device("<graphics type='spice'><listen type='address' address='kvm1'/></graphics>"), move, "kvm1"},
		{device("<graphics type='egl-headless'/>"), move, "GPU"},
		{device("<serial type='tcp'><source mode='bind' host='10.0.0.5' service='7'/></serial>"), move, "10.0.0.5"},
		{device("<serial type='tcp'><source mode='connect' host='::1' service='7'/></serial>"), move, "port 7"},
		{device("<channel type='unix'><source mode='connect' path='/run/x'/></channel>"), move, "/run/x"},
		{device("<serial type='pipe'><source path='/tmp/p'/></serial>"), move, "/tmp/p"},
		{device("<rng><backend model='random'>/dev/ttyACM0</backend></rng>"), move, "/dev/ttyACM0"},
		{device("<audio type='pulseaudio'/>"), move, "pulseaudio"},
		{device("<interface type='ethernet'/>"), move, "ethernet"},
		{device("<video><model><acceleration rendernode='/dev/dri/r1'/></model></video>"), move, "/dev/dri/r1"},
		{device("<teleporter/>"), move, "<teleporter>"},
		{device("<disk type='network'><source protocol='nbd'><host socket='/n'/></source></disk>"), both, "/n"},
		{"<blkiotune><device><path>/dev/sda</path></device></blkiotune>", move, "/dev/sda"},
		{"<resource><partition>/machine/gold</partition></resource>", move, "gold"},
		{"<qemu:override><qemu:property value='/r.rom'/></qemu:override>", move, "qemu:override"},
		{args("-drive", "file=/a,,b.img,if=none"), both, "/a,b.img"},
		{args("--blockdev", `{"file":{"filename":"/j.img"}}`), both, "/j.img"},
		{args("-drive", "file=rbd:pool/x:key=secret"), both, "of -drive"},
		{args("-drive", "file=/c.iso,media=cdrom"), move, "/c.iso"},
		{args("-device", "vfio-pci,host=01:00.0"), move, "-device"},
		{args("-chardev", "socket,id=a,path=/s"), move, "/s"},
	} {
		found := describe(t, domain(c.xml))
		if got := fmt.Sprint(found.Obstacles); prevented(found) != c.prevents || !strings.Contains(got, c.named) ||
			strings.Contains(got, "secret") {
			t.Errorf("%s: %s", c.xml, got)
		}
	}
}

func TestWhatAGuestNeeds(t *testing.T) {
	for _, c := range [][2]string{
		{device("<graphics type='vnc' port='5905' autoport='no' listen='::'/>"), "[{display vnc} {unused port 5905}]"},
		{device("<graphics type='vnc' port='5905' autoport='yes' listen='localhost'/>"), "[{display vnc}]"},
		{device("<graphics type='vnc' listen='10.0.0.5'><listen type='network' network='n'/></graphics>"),
			"[{display vnc} {network n}]"},
		{device("<serial type='file'><source path='/logs/a'/><log file='/dev/null'/></serial>"), "[{folder /logs}]"},
		{device("<channel type='unix'><source path='/run/libvirt/qemu/channel/1-a/b'/></channel>"), "[]"},
		{device("<interface type='bridge'><filterref filter='mine'/></interface>"), "[{nwfilter mine}]"},
		{device("<interface type='bridge'><filterref filter='np-1-2'/></interface>"), "[]"},
		{"<os><loader>/fw/code</loader><nvram template='/fw/vars'>/nv/a</nvram></os>",
			"[{file /fw/vars} {file /fw/code} {folder /nv}]"},
		{"<os firmware='efi'/>", "[{firmware efi}]"},
		{"<vcpu cpuset='0-7,^9'/><numatune><memory nodeset='1'/></numatune>", "[{CPU 7} {NUMA node 1}]"},
		{"<memoryBacking><hugepages><page size='1' unit='G' nodeset='3'/></hugepages></memoryBacking>",
			"[{huge pages 1048576}]"},
		{args("-fw_cfg", "name=opt/a,file=/a.ign", "-no-user-config", "-smbios", "type=1,serial=http://x/"),
			"[{file /a.ign}]"},
		{"<description>/srv</description><metadata><a:b xmlns:a='urn:a' file='/x'/></metadata>", "[]"},
	} {
		text, want := c[0], c[1]
		needs, err := foundxml.Needs(domain(text))
		if found := describe(t, domain(text)); err != nil || fmt.Sprint(needs) != want || found.Obstacles != nil {
			t.Errorf("%s: needs %v, %v, %v", text, needs, found.Obstacles, err)
		}
	}
}

func TestFiles(t *testing.T) {
	files, err := foundxml.Files("<domainsnapshot><memory file='/mem'/>" +
		"<disks><disk><source file='/over'/></disk></disks>" +
		domain("<os><loader>/code</loader><nvram>/vars</nvram><initrd>/initrd</initrd></os>"+args("-hdb", "/hdb")+
			device(`<emulator>/qemu</emulator>
			<disk><source file='/top'><dataStore><source file='/data'/></dataStore></source>
			<backingStore><source file='/base'/></backingStore><mirror><source file='/mirror'/></mirror></disk>
			<disk><source pool='p' volume='v'/></disk>`)) + "</domainsnapshot>")
	var got []string
	for _, f := range files {
		got = append(got, f.Path+f.Volume)
	}
	slices.Sort(got)
	const want = "[/base /code /data /hdb /initrd /mem /mirror /over /top /vars v]"
	if fmt.Sprint(got) != want || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestEncryptedTPMNeedsItsSecretAndARunningGuest(t *testing.T) {
	text := domain(device("<tpm><backend type='emulator' version='2.0'><encryption secret='s'/></backend></tpm>"))
	needs, err := foundxml.Needs(text)
	if want := []foundxml.Need{{Kind: foundxml.NeedSecret, Name: "s"}}; err != nil || !slices.Equal(needs, want) {
		t.Errorf("it needs %v: %v", needs, err)
	}
	if found := describe(t, text); prevented(found) != "move while off" || found.TPM != "" {
		t.Errorf("its TPM %q has the obstacles %v", found.TPM, found.Obstacles)
	}
}
