package domainxml_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func encodePatched(t *testing.T, def hypervisor.Definition) string {
	t.Helper()
	text, err := domainxml.Encode(def, capsxml.Platform{})
	if err == nil {
		text, err = domainxml.Patch(text, def)
	}
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func wantElements(t *testing.T, text string, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if _, err := xmlpatch.Select(text, "/domain/devices/"+path); err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	}
}

func TestDrivesAndBootOrder(t *testing.T) {
	def := full()
	def.Properties = map[string]string{"hw_disk_bus": "sata"}
	def.Drives = []hypervisor.Drive{{Slot: 1, Path: "/a'b.raw"}, {Slot: 0}}
	def.Boot = []hypervisor.BootDevice{hypervisor.BootCDROM, hypervisor.BootNetwork, hypervisor.BootDisk}
	text := encodePatched(t, def)
	wantElements(t, text, "disk[target/@dev='sdf'][target/@bus='sata'][boot/@order='1']",
		"disk[target/@dev='sde'][boot/@order='2']", "interface[2][boot/@order='4']",
		"disk[serial='root'][boot/@order='5']")

	text, err := domainxml.RenameMedia(text,
		[]hypervisor.DiskRename{{From: "/gone", To: "/x"}, {From: "/a'b.raw", To: "/c"}})
	got, _ := domainxml.Decode(text)
	if want := []hypervisor.Drive{{Slot: 1, Path: "/c"}, {Slot: 0}}; err != nil || !slices.Equal(got.Drives, want) ||
		len(got.Disks) != len(def.Disks) {
		t.Errorf("drives %v and disks %v: %v", got.Drives, got.Disks, err)
	}
	if _, err := domainxml.WithMedium(text, hypervisor.Drive{Slot: 2}); !errors.Is(err, hypervisor.ErrNotFound) {
		t.Errorf("a drive that isn't there: %v", err)
	}

	def.Disks[1].Role = hypervisor.DiskRescue
	if text := encodePatched(t, def); strings.Count(text, "<boot ") != 1 {
		t.Errorf("a rescued guest boots more than its rescue disk:\n%s", text)
	}
}

func withPatch() hypervisor.Definition {
	def := full()
	def.Patch = []hypervisor.XMLEdit{
		{Add: "/domain/devices", XML: `<sound model='ich9'/><disk type='block'><source dev='/dev/sdb'/></disk>` +
			`<interface type='user'><mac address='52:54:00:00:00:09'/></interface>`},
		{Remove: "/domain/devices/controller[1]"},
	}
	return def
}

func TestPatchedDevicesAreNoDrift(t *testing.T) {
	def := withPatch()
	got, err := domainxml.Decode(encodePatched(t, def))
	if err != nil || len(got.Disks) != len(def.Disks) || len(got.MACs) != len(def.NICs) ||
		!slices.Equal(got.PatchedDisks, []string{"/dev/sdb"}) {
		t.Errorf("%+v: %v", got, err)
	}
}

func TestPatchOfAnAdoptedGuest(t *testing.T) {
	def := withPatch()
	stored := strings.Replace(encodePatched(t, def), `<sound model='ich9'/>`,
		`<sound model="ich9"><address type="pci"/></sound>`, 1)
	def.Stamp.Adopted = true
	for _, done := range [][]hypervisor.XMLEdit{def.Patch, def.Patch[1:]} {
		def.Patched = done
		if again, err := domainxml.Patch(stored, def); err != nil || again != stored {
			t.Errorf("with %d edits done: %v\n%s", len(done), err, again)
		}
	}
	def.Patch = append(def.Patch, hypervisor.XMLEdit{Remove: "/domain/devices/hub"})
	if _, err := domainxml.Patch(stored, def); !errors.Is(err, xmlpatch.ErrNoMatch) {
		t.Errorf("a new edit that matches nothing: %v", err)
	}
	def.Patch = nil
	if text, err := domainxml.Patch(stored, def); err != nil || strings.Contains(text, "ua-np-patch") {
		t.Errorf("devices stay without their edit: %v\n%s", err, text)
	}
}
