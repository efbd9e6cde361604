package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestIsKernelName(t *testing.T) {
	for want, names := range map[bool][]string{
		true: {"sdb", "sdaa3", "dm-3", "nvme0n1", "nvme10n2p1", "rbd0", "scinia", "vdb", "loop7", "md127", "zd16"},
		false: {
			"disk/by-id/wwn-0x6001", "mapper/36001405abc", "sdata/volume", "vg0/sdb", "rbd/pool/image", "drbd0", "md0",
			"shm/sdb", "zvol/tank/vm",
		},
	} {
		for _, name := range names {
			if IsKernelName("/dev/"+name) != want {
				t.Errorf("%s: want %v", name, want)
			}
		}
	}
}

func TestObstaclesToShutdown(t *testing.T) {
	all := Obstacles{
		{Prevents: CanStart, Subject: "vdb"}, {Prevents: CanStartAgain, Subject: "tpm"},
		{Prevents: CanStartAgain, Subject: SubjectBackingFile}, {Prevents: CanStartAfterReboot, Subject: "vdc"},
	}
	for _, c := range []struct {
		action  Action
		kind    Kind
		ignored []string
		want    string
	}{
		{Stop, "", nil, " vdb tpm backing-file"},
		{Stop, Hard, []string{"tpm", "vdx"}, " vdb backing-file"},
		{Suspend, "", nil, " vdb tpm backing-file"},
		{Migrate, Cold, nil, " vdb tpm backing-file"},
		{Reboot, Hard, nil, " tpm backing-file"},
		{Resize, "", nil, " tpm backing-file"},
		{RebuildOrRestore, Restore, nil, " tpm"},
		{Revert, Rebuilt, nil, " tpm"},
		{Resize, Hot, nil, ""},
		{Migrate, Live, nil, ""},
		{Pause, "", nil, ""},
		{Terminate, "", nil, ""},
	} {
		got, block := "", &spec.Instance{IgnoreObstacles: c.ignored}
		for _, o := range all.Heeded(block).ToShutdown(&Operation{Action: c.action, Kind: c.kind}) {
			got += " " + o.Subject
		}
		if got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.action, c.kind, got, c.want)
		}
	}
}

func TestOnlyAKernelNameMayBeRenamedUnderARunningGuest(t *testing.T) {
	const stable = "/dev/disk/by-id/wwn-1"
	in := &Instance{Found: &Found{}, Disks: []Disk{{Path: stable, Borrowed: true}}}
	for live, want := range map[string]int{"/dev/sdb": 0, "/dev/disk/by-id/wwn-2": 1, "/srv/copy.img": 1} {
		if got := new(State).OtherDisks(in, DisksInUse{Defined: []string{stable}, Live: []string{live}}); len(got) != want {
			t.Errorf("on %s: %v", live, got)
		}
	}
}

func TestOnlyADoubtAboutTheHostOfATenantsGuestIsNotHeeded(t *testing.T) {
	all := Obstacles{
		{Prevents: CanStartAfterReboot, Subject: "vdb", Maybe: true}, {Prevents: CanStartAfterReboot, Subject: "vdc"},
		{Prevents: CanStartAgain, Subject: "tpm", Maybe: true},
	}
	for address, want := range map[spec.Address]int{"instance.a": 3, "shop/instance.a": 2} {
		if got := all.Heeded(&spec.Instance{Address: address}); len(got) != want {
			t.Errorf("%s: %v", address, got)
		}
	}
}
