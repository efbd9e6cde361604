package status

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Host describes one host of the applied spec, or returns false if there is none of that address.
func Host(st state.State, seen *observed.Fleet, address spec.Address, opts Options) (wire.Host, bool) {
	v := newFleetView(st, convert.SpecInForce(st), seen)
	v.opts = opts
	if host := v.desired.Index.Hosts[address]; host != nil {
		return v.describeHost(host), true
	}
	return wire.Host{}, false
}

// Volumes lists the volumes of the record, then those that only the applied spec has.
func Volumes(st state.State) []wire.VolumeDetail {
	v := newFleetView(st, convert.SpecInForce(st), &observed.Fleet{})
	names := map[spec.Address]string{}
	for _, want := range v.desired.Spec.Volumes {
		names[want.Address] = want.Name
	}
	var out []wire.VolumeDetail
	for _, have := range st.Volumes.All() {
		one := wire.VolumeDetail{
			Volume: v.describeVolume(have), Name: cmp.Or(names[have.Address], have.Address.Short()), State: "detached",
		}
		if have.Instance != "" {
			one.State = "attached"
		}
		if host := v.desired.Index.Hosts[have.Host]; host != nil {
			one.Zone = v.zones[host.Zone]
		}
		out = append(out, one)
	}
	for _, want := range v.desired.Spec.Volumes {
		if _, exists := st.Volumes.Get(string(want.Address)); !exists {
			out = append(out, wire.VolumeDetail{
				Volume: wire.Volume{Address: string(want.Address), SizeMiB: int64(want.Size)},
				Name:   want.Name, State: "absent",
			})
		}
	}
	return out
}

func (v *fleetView) describeVolume(have *state.Volume) wire.Volume {
	return wire.Volume{
		Address: string(have.Address), Serial: v.st.SerialOf(have), Instance: string(have.Instance),
		Host: string(have.Host), HostName: v.hostName(have.Host), Shared: have.Pool.Shared, Path: have.Path,
		SizeMiB: have.Bytes >> 20,
	}
}

// Images lists the images of the applied spec.
func Images(st state.State) []wire.Image {
	return convert.Each(convert.SpecInForce(st).Images, func(i *spec.Image) wire.Image {
		return wire.Image{
			Address: string(i.Address), Name: i.Name, Source: spec.WithoutLogins(i.Location), Format: i.Format,
			Checksum: spec.WithoutLogins(i.Checksum), Digest: i.Content(), MinDiskMiB: int64(i.MinDisk),
			MinMemoryMiB: int64(i.MinRAM), Properties: withoutLogins(i.Properties),
		}
	})
}
