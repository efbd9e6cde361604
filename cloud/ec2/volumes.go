package ec2

import "github.com/novaplan/novaplan/cloud"

// devicesOf describes the volumes that a server has.
func (r *request) devicesOf(s *cloud.Server) (all []fields) {
	if s.Have == nil {
		return nil
	}
	for _, d := range s.Have.AttachedVolumes() {
		all = append(all, fields{
			"deviceName", "/dev/vd" + string(rune('a'+d.Volume.Slot)),
			"ebs", fields{"volumeId", volumes.id(r.IDOf(d.Volume.Address)), "status", "attached"},
		})
	}
	return all
}
