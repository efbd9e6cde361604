package state

import "testing"

// TestVolumesOfOneSerial: a renamed volume keeps its serial, which a new volume with the old name also gets. Within one
// guest the serials must differ.
func TestVolumesOfOneSerial(t *testing.T) {
	old := &Volume{Address: "volume.old", UUID: "11111111-aaaa", Serial: VolumeSerial("data", "11111111-aaaa")}
	next := &Volume{Address: "volume.data", UUID: "22222222-bbbb", Serial: VolumeSerial("data", "22222222-bbbb")}
	disks := []Disk{next.DiskFor(nil)}
	disks = append(disks, old.DiskFor(disks))
	if a, b := disks[0].Volume.Serial, disks[1].Volume.Serial; a != "data" || b != "data-11111111" {
		t.Errorf("serials %q and %q", a, b)
	}
	if alone := old.DiskFor(nil).Volume.Serial; alone != "data" {
		t.Errorf("alone it has serial %q", alone)
	}
}
