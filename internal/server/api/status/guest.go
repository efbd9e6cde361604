package status

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func describeGuest(g state.BackupGuest) wire.BackupGuest {
	out := wire.BackupGuest{
		SMBIOSUUID: g.SMBIOSUUID, NoConfigDrive: g.NoConfigDrive, DiskBuses: g.Buses,
		Name: g.Name, VCPUs: g.Size.VCPUs, MemoryMiB: g.Size.MemoryMiB, SwapMiB: g.Size.SwapMiB,
		Properties: g.Properties, Adopted: g.Adopted, Open: g.Open,
	}
	for _, group := range g.SecurityGroups {
		out.SecurityGroups = append(out.SecurityGroups, string(group))
	}
	for _, n := range g.NICs {
		out.NICs = append(out.NICs, wire.BackupNIC{
			Name: n.Name, Network: string(n.Network), MAC: n.MAC, IP: n.IP, Model: n.Model, VLAN: n.VLAN, Slot: n.Slot,
		})
	}
	if s := g.Shape; s != nil {
		out.Shape = &wire.BackupShape{
			Machine: s.Machine, Clock: s.Clock, ExtraSpecs: s.ExtraSpecs, MaxVCPUs: s.MaxVCPUs,
			MaxMemoryMiB: int64(s.MaxRAM), Display: string(s.Display), LeftOut: s.LeftOut,
			ConfigDriveType: string(s.ConfigDrive.Type), ConfigDriveFormat: string(s.ConfigDrive.Format),
		}
		for _, d := range s.Disks {
			out.Shape.Disks = append(out.Shape.Disks, wire.BackupPlace(d))
		}
	}
	return out
}

// describeContents returns nil for a snapshot without a guest's system. One that records no guest gets the present
// size and NICs.
func describeContents(st state.State, s *state.DiskSnapshot) *wire.SnapshotContents {
	if s.Instance == "" || s.LacksSystem() {
		return nil
	}
	b := s.AsBackup()
	if in, ok := st.Instances.Get(string(s.Instance)); ok && s.Guest == nil {
		b.Guest.Name, b.Guest.Size, b.Guest.NICs, b.Guest.Adopted = in.Name, in.Nominal(), in.NICs, in.Found != nil
	}
	out := &wire.SnapshotContents{Guest: describeGuest(b.Guest)}
	for _, d := range b.Disks {
		out.Disks = append(out.Disks,
			wire.BackupDisk{Name: d.Name, Serial: d.Serial, Bytes: d.Bytes, StoredBytes: d.FileBytes})
	}
	return out
}
