package domainxml_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/spec"
)

func TestHostDevices(t *testing.T) {
	def := withPatch()
	def.Patch, def.Devices = nil, []spec.Device{
		{Name: "data", Disk: "/dev/disk/by-id/a&b"}, {Name: "stick", USB: "046d:c52b"}, {Name: "media", Folder: `/srv/"<'`},
	}
	text := encodePatched(t, def)
	wantElements(t, text, "disk[serial='data']", "hostdev/source/vendor[@id='0x046d']", "filesystem[target/@dir='media']")
	if _, err := xmlpatch.Select(text, "/domain/memoryBacking/access[@mode='shared']"); err != nil {
		t.Errorf("virtiofsd can't reach the memory: %v", err)
	}
	isSame := func(a, b spec.Device) bool { return a.String() == b.String() }
	got, err := domainxml.Decode(text)
	if err != nil || len(got.Disks) != len(def.Disks) || !slices.EqualFunc(got.Devices, def.Devices, isSame) {
		t.Errorf("%+v: %v", got, err)
	}

	def.Stamp.Adopted = true // Its stored definition is edited.
	if again, err := domainxml.Patch(text, def); err != nil || again != text {
		t.Errorf("defined again: %v\n%s", err, again)
	}
	def.Devices = nil
	if text, err := domainxml.Patch(text, def); err != nil || strings.Contains(text, "ua-np-patch") {
		t.Errorf("devices stay without their blocks: %v\n%s", err, text)
	}
}

func TestOptionsOfHostDevices(t *testing.T) {
	def := withPatch()
	def.Patch, def.Devices = nil, []spec.Device{
		{Name: "data", Disk: "/dev/disk/by-id/a", SectorSize: 4096}, {Name: "a", USB: "10c4:ea60", Port: "3-1.2"},
		{Name: "b", USB: "10c4:ea60", Port: "3-4"}, {Name: "media", Folder: "/srv", ReadOnly: true},
	}
	def.Fit.USB = hypervisor.USBDevices{
		{ID: "10c4:ea60", Port: "3-1", Bus: 3, Number: 5}, {ID: "10c4:ea60", Port: "3-1.2", Bus: 3, Number: 9},
	}
	for _, def.Fit.ByMounts = range []bool{false, true} {
		text := encodePatched(t, def)
		wantElements(t, text, "disk/blockio[@logical_block_size='4096']", "hostdev/source/address[@device='9']",
			"hostdev/source/address[@device='128']")
		if _, err := xmlpatch.Select(text, "/domain/devices/filesystem/readonly"); (err != nil) != def.Fit.ByMounts {
			t.Errorf("by mounts %v: %v", def.Fit.ByMounts, err)
		}
		isSame := func(a, b spec.Device) bool { return a.String() == b.String() }
		if got, err := domainxml.Decode(text); err != nil || !slices.EqualFunc(got.Devices, def.Devices, isSame) {
			t.Errorf("%+v: %v", got.Devices, err)
		}
	}
}
