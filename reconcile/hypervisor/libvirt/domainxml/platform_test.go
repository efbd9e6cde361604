package domainxml_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func TestDecodeInvariantTSC(t *testing.T) {
	for policy, want := range map[string]bool{"require": true, "disable": false} {
		got, err := domainxml.Decode("<domain><cpu><feature policy='" + policy + "' name='invtsc'/></cpu></domain>")
		if err != nil || got.InvariantTSC != want {
			t.Errorf("%s: got %+v, %v", policy, got, err)
		}
	}
}

func TestDecodeHT(t *testing.T) {
	const running = `<domain id="1"><os><type arch="x86_64"/></os><cpu check="full">` +
		`<topology sockets="2" dies="1" cores="2" threads="1"/></cpu></domain>`
	for _, c := range []struct {
		old, replacement string
		want             hypervisor.HT
	}{
		{"", "", hypervisor.HTUnlisted},
		{`dies="1" cores="2"`, `dies="2" cores="1"`, hypervisor.HTUnlisted},
		{`cores="2" threads="1"`, `cores="1" threads="2"`, hypervisor.HTUnlisted},
		{"</cpu>", `<feature policy="disable" name="ht"/></cpu>`, hypervisor.HTUnlisted},
		{"</cpu>", `<feature policy="require" name="ht"/></cpu>`, hypervisor.HTListed},
		{`cores="2"`, `cores="1"`, ""},
		{"full", "none", ""},
		{"x86_64", "s390x", ""},
		{` id="1"`, "", ""},
	} {
		got, err := domainxml.Decode(strings.Replace(running, c.old, c.replacement, 1))
		if err != nil || got.HT != c.want {
			t.Errorf("%+v: got %q, %v", c, got.HT, err)
		}
	}
}

func TestEncodeSuitsTheHost(t *testing.T) {
	for name, c := range map[string]struct {
		libvirt                 int
		offers                  capsxml.Domain
		virtType, cpu, property string
		has, hasNo              string
	}{
		"no mode maximum": {libvirt: 7_000_000, virtType: "qemu", has: "qemu64", hasNo: "maximum"},
		"passthrough": {
			virtType: "kvm", cpu: "<cpu mode='host-passthrough'><model>Neoverse-N1</model></cpu>",
			has: "host-passthrough", hasNo: "Neoverse",
		},
		"a recorded CPU that can't migrate": {
			virtType: "kvm", cpu: "<cpu><model>EPYC</model><feature policy='require' name='invtsc'/></cpu>",
			has: "EPYC", hasNo: "invtsc",
		},
		"no VGA": {offers: capsxml.Domain{Video: []string{"bochs"}}, virtType: "kvm", has: "bochs", hasNo: "vga"},
		"few enlightenments": {
			offers: capsxml.Domain{HyperV: []string{"relaxed"}}, virtType: "kvm", property: "os_type=windows",
			has: "<relaxed", hasNo: "<stimer",
		},
		"no enlightenments": {
			offers: capsxml.Domain{HyperV: []string{"spinlocks"}}, virtType: "kvm", property: "os_type=windows",
			has: "localtime", hasNo: "hyperv",
		},
		"no firmware features": {
			libvirt: 7_000_000, offers: capsxml.Domain{Loaders: []string{"/f/OVMF_CODE.ms.fd", "/f/OVMF_CODE.fd"}},
			virtType: "kvm", property: "hw_firmware_type=uefi", has: `template="/f/OVMF_VARS.fd"`, hasNo: "firmware",
		},
		"only firmware with Secure Boot": {
			offers:   capsxml.Domain{Loaders: []string{"/f/OVMF_CODE.secboot.fd", "/f/OVMF.amdsev.fd"}},
			virtType: "kvm", property: "hw_firmware_type=uefi", has: `"no" name="enrolled-keys"`, hasNo: "secure-boot",
		},
	} {
		def := minimal()
		property, value, _ := strings.Cut(c.property, "=")
		def.VirtType, def.CPU, def.Properties = c.virtType, c.cpu, map[string]string{property: value}
		text, err := domainxml.Encode(def, capsxml.Platform{Domain: c.offers, Libvirt: c.libvirt})
		if err != nil || !strings.Contains(text, c.has) || strings.Contains(text, c.hasNo) {
			t.Errorf("%s: want %s and no %s: %v\n%s", name, c.has, c.hasNo, err, text)
		}
	}
}

func TestHugeGuestsCanAddressTheirMemory(t *testing.T) {
	for _, c := range []struct {
		gib, mostGiB int64
		libvirt      int
		cpu, want    string
	}{
		{gib: 960},
		{gib: 1024, want: ` mode="emulate" bits="42"`},
		{gib: 4, mostGiB: 4096, want: ` mode="emulate" bits="43"`},
		{gib: 1024, libvirt: 8_000_000},
		{gib: 1024, cpu: "<cpu><maxphysaddr mode='passthrough'/></cpu>", want: " mode='passthrough'"},
	} {
		def := minimal()
		def.VirtType, def.CPU, def.MemoryMiB, def.Most.MemoryMiB = "kvm", c.cpu, c.gib<<10, c.mostGiB<<10
		text, err := domainxml.Encode(def, capsxml.Platform{Libvirt: c.libvirt})
		_, rest, _ := strings.Cut(text, "<maxphysaddr")
		if got, _, _ := strings.Cut(rest, "/>"); err != nil || got != c.want || strings.Contains(rest, "maxphysaddr") {
			t.Errorf("%+v: %v\n%s", c, err, text)
		}
	}
}
