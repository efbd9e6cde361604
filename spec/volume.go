package spec

import (
	"slices"
	"time"
)

// Volume is a disk that outlives the instances that it is attached to.
type Volume struct {
	Address        Address       `json:"address"`
	Name           string        `json:"name"`
	Source         Source        `json:"source,omitzero"`
	Size           MiB           `json:"size"`
	Pool           Address       `json:"pool,omitempty"` // "": the default pool, or the one that it is in
	TrashRetention time.Duration `json:"trash_retention,omitempty"`
	Lifecycle      Lifecycle     `json:"lifecycle,omitzero"`
	// Image fills the volume when it is created; "" leaves it empty.
	Image Address `json:"image,omitempty"`
	// Location is the block's source, a file or URL that fills the volume instead. It and the next seven fields are
	// those of an Image; see File.
	Location    string `json:"file,omitempty"`
	SecretURL   Secret `json:"secret_url,omitzero"`
	Written     string `json:"written,omitempty"`
	Digest      string `json:"digest,omitempty"`
	Checksum    string `json:"checksum,omitempty"`
	Format      string `json:"format,omitempty"`
	Compression string `json:"compression,omitempty"`
	Unverified  bool   `json:"unverified,omitempty"`
	// Disk selects a disk of an appliance by its number, file name or ID; "" is the boot disk.
	Disk string `json:"disk,omitempty"`
	// Snapshot and SourceVolume fill the volume instead of Image. Disk selects a disk of a snapshot that has several.
	Snapshot     Address `json:"snapshot,omitempty"`
	SourceVolume Address `json:"source_volume,omitempty"`
	// Backup schedules backups of the volume alone, attached or not. It has a place of its own.
	Backup *Backup `json:"backup,omitempty"`
	// These keep the volume out of the backups and the replica of its guest.
	NotInBackups  bool `json:"not_in_backups,omitempty"`
	NotInReplicas bool `json:"not_in_replicas,omitempty"`
	// IOTune limits the guest that has the volume.
	IOTune IOLimits `json:"iotune,omitzero"`
}

// Attach gives a volume to an instance. A volume is attached to one instance at most.
type Attach struct {
	Volume Address `json:"volume"`
	// Boot makes the guest boot from the volume. Its instance then has neither an image nor a root disk.
	Boot bool `json:"boot,omitempty"`
	// ReadOnly keeps the guest from writing to the volume.
	ReadOnly bool `json:"read_only,omitempty"`
	// DiskBus is "scsi", "sata" or "ide", or "" for virtio. A boot volume has none, and follows hw_disk_bus.
	DiskBus string `json:"disk_bus,omitempty"`
}

// Attaches reports whether the instance has an attach block for the volume.
func (in *Instance) Attaches(volume Address) bool {
	for i := range in.Attach {
		if in.Attach[i].Volume == volume {
			return true
		}
	}
	return false
}

// AttachesReadOnly reports whether the instance has an attach block with ReadOnly for the volume.
func (in *Instance) AttachesReadOnly(volume Address) bool {
	return slices.ContainsFunc(in.Attach, func(a Attach) bool { return a.Volume == volume && a.ReadOnly })
}

// DiskBusOf returns the DiskBus of the instance's attach block for the volume, or "".
func (in *Instance) DiskBusOf(volume Address) string {
	for i := range in.Attach {
		if in.Attach[i].Volume == volume {
			return in.Attach[i].DiskBus
		}
	}
	return ""
}

// BootVolume returns the volume that the instance boots from, or "" if it has a root disk.
func (in *Instance) BootVolume() Address {
	for i := range in.Attach {
		if in.Attach[i].Boot {
			return in.Attach[i].Volume
		}
	}
	return ""
}

// SystemImage returns the image block that an instance's root disk or boot volume names, or "".
func (s *Spec) SystemImage(in *Instance) Address {
	if boot := in.BootVolume(); boot != "" {
		for i := range s.Volumes {
			if s.Volumes[i].Address == boot {
				return s.Volumes[i].Image
			}
		}
	}
	return in.Image
}
