package domainxml_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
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
