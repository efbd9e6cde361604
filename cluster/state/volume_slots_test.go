package state

import "testing"

func TestFreeSlot(t *testing.T) {
	volumes := func(slots ...int) (disks []Disk) {
		for _, slot := range slots {
			disks = append(disks, Disk{Role: DiskVolume, Volume: Attached{Slot: slot, Boot: slot == 0}})
		}
		return disks
	}
	for name, c := range map[string]struct {
		in   Instance
		want int
	}{
		"older":            {Instance{Disks: volumes(4, 6)}, 5},
		"first":            {Instance{HardwareVersion: HardwareRoomy}, 1},
		"beside the boot":  {Instance{HardwareVersion: HardwareRoomy, Disks: volumes(0)}, 1},
		"in a gap":         {Instance{HardwareVersion: HardwareRoomy, Disks: volumes(1, 3)}, 2},
		"behind own disks": {Instance{HardwareVersion: HardwareRoomy, Size: Size{EphemeralMiB: 1, SwapMiB: 1}}, 3},
		"behind later swap": {
			Instance{HardwareVersion: HardwareRoomy, Size: Size{SwapMiB: 1}, Disks: volumes(1)}, 3,
		},
	} {
		if got := c.in.FreeSlot(c.in.Disks); got != c.want {
			t.Errorf("%s: slot %d, want %d", name, got, c.want)
		}
	}
}
