package cloud

import (
	"context"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
)

// The attributes of a volume's object that restrict its attachments.
const (
	AttrReadOnly = "read_only" // "true" or "false" if a client has said so
	attrReserved = "reserved"
)

// IsReadOnly reports whether the volume's server, or else its next one, can't write to it.
func (vol *Volume) IsReadOnly() bool {
	return vol.Attribute(AttrReadOnly) == "true" || vol.Server != nil && vol.Server.Block().AttachesReadOnly(vol.Address)
}

// SetVolumeReadOnly says how an available volume is attached from now on.
func (v *View) SetVolumeReadOnly(ctx context.Context, id string, readOnly bool) error {
	return v.UpdateVolume(ctx, id, func(vol *Volume, p *state.Put) error {
		if readOnly && (vol.Pool == nil || !vol.Pool.Shared) {
			return Errorf(Invalid, "Invalid volume: only a volume in a shared pool can be read-only.")
		}
		SetAttribute(p, AttrReadOnly, strconv.FormatBool(readOnly))
		return vol.checkStatus("set the read-only flag of", VolumeAvailable)
	})
}

// ReserveVolume keeps an available volume from being attached, changed or deleted. As in Cinder, it is "attaching".
func (v *View) ReserveVolume(ctx context.Context, id string) error {
	return v.UpdateVolume(ctx, id, func(vol *Volume, p *state.Put) error {
		SetAttribute(p, attrReserved, "true")
		return vol.checkStatus("reserve", VolumeAvailable)
	})
}

// UnreserveVolume ends the reservation of a volume, if it has one.
func (v *View) UnreserveVolume(ctx context.Context, id string) error {
	return v.UpdateVolume(ctx, id, func(_ *Volume, p *state.Put) error {
		SetAttribute(p, attrReserved, "")
		return nil
	})
}
