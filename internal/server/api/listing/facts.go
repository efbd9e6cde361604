package listing

import "github.com/novaplan/novaplan/cluster/api/wire"

// OfHost returns the facts of a host.
func OfHost(h *wire.Host) Facts {
	return Facts{Address: h.Address, Name: h.Name, Zone: h.Zone, State: h.State}
}

// OfInstances returns a function that gives the facts of an instance, whose zone is that of its host among hosts.
func OfInstances(hosts []wire.Host) func(*wire.Instance) Facts {
	zones := make(map[string]string, len(hosts))
	for i := range hosts {
		zones[hosts[i].Address] = hosts[i].Zone
	}
	return func(in *wire.Instance) Facts {
		return Facts{
			Address: in.Address, Name: in.Name, Host: in.Host, HostName: in.HostName, Zone: zones[in.Host],
			State: in.State,
		}
	}
}

// OfVolume returns the facts of a volume.
func OfVolume(v *wire.VolumeDetail) Facts {
	return Facts{Address: v.Address, Name: v.Name, Host: v.Host, HostName: v.HostName, Zone: v.Zone, State: v.State}
}

// OfImage returns the facts of an image.
func OfImage(i *wire.Image) Facts { return Facts{Address: i.Address, Name: i.Name} }
