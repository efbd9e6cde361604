package cloud

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// The record gives a volume to its instance when the attach starts, and takes it away when the detach has ended.
func TestStatusFollowsThePlug(t *testing.T) {
	const server, volume = "instance.a", "volume.v"
	plugged := []state.Disk{{Role: state.DiskVolume, Volume: state.Attached{Address: volume}}}
	for want, c := range map[VolumeStatus]struct {
		disks      []state.Disk
		attachedBy spec.Address
	}{VolumeAttaching: {nil, server}, VolumeInUse: {plugged, server}, VolumeDetaching: {plugged, ""}} {
		vol := &Volume{Have: &state.Volume{Instance: server}, Server: &Server{
			Address: server, Power: spec.Running, Want: &spec.Instance{}, Have: &state.Instance{Disks: c.disks},
		}}
		vol.Address = volume
		if got := vol.status(c.attachedBy); got != want {
			t.Errorf("it is %s, want %s", got, want)
		}
	}
}

func TestFullServerIsRefusedAVolume(t *testing.T) {
	v := &View{Observed: &observed.Fleet{Hosts: map[spec.Address]*observed.Host{
		"host.h": {Domains: []observed.Domain{{UUID: "u", MostVolumes: new(4)}}},
	}}}
	for _, c := range []struct {
		power     spec.Power
		volumes   int
		isRefused bool
	}{{spec.Running, 3, false}, {spec.Running, 4, true}, {spec.Stopped, 4, false}} {
		err := v.checkSlot(&Server{
			Power: c.power, Have: &state.Instance{UUID: "u", Host: "host.h"},
			Want: &spec.Instance{Attach: make([]spec.Attach, c.volumes)},
		})
		if (err != nil) != c.isRefused || err != nil && AsError(err).Kind != Forbidden {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
