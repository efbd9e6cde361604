package domainxml_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func TestBootVolumeStandsInForTheRootDisk(t *testing.T) {
	boot := hypervisor.Disk{Path: "/boot", Format: "raw", Role: hypervisor.DiskVolume, Serial: "sys", Boot: true}
	data := hypervisor.Disk{Path: "/data", Format: "raw", Role: hypervisor.DiskVolume, Serial: "data", Slot: 4}
	rescue := hypervisor.Disk{Path: "/rescue", Format: "raw", Role: hypervisor.DiskRescue}
	for want, disks := range map[string][]hypervisor.Disk{
		"sys sda 1, data vde ":              {boot, data},
		"rescue sda 1, sys sdb , data vde ": {rescue, boot, data},
	} {
		def := minimal()
		def.Disks, def.Properties = disks, map[string]string{"hw_disk_bus": "sata"}
		text, err := domainxml.Encode(def, capsxml.Platform{})
		root, unparsed := xmlpatch.Parse(text)
		if err = cmp.Or(err, unparsed); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, d := range root.Child("devices").All("disk") {
			got = append(got, d.Child("serial").Text()+" "+d.Child("target").Attr("dev")+" "+d.Child("boot").Attr("order"))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("the disks are %q, want %s", got, want)
		}
	}
}
