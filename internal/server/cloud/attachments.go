package cloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The attributes of a volume's object that describe its attachment.
const (
	attrDeleteWith = "delete_with" // the id of a server
	// AttrDevice is the device name that the client asked for. A guest names its devices itself.
	AttrDevice = "device"
)

// Attachment is a request to give a volume to a server.
type Attachment struct {
	Volume string // an id
	// New, if it is set, stands for Volume. Only a Launch takes it.
	New                 *NewVolume
	Boot                bool   // the server boots from it; only for a Launch
	DeleteOnTermination bool   // see Volume
	Device              string // see AttrDevice
	Tag                 string // see state.AttrVolumeTag
}

// VolumesOf returns the volumes that a server has, gets or is losing, in the order of their devices.
func (v *View) VolumesOf(s *Server) (all []*Volume) {
	for _, d := range v.volumeDisks(s) {
		var attachedBy spec.Address
		if in := v.State.Desired.Index.Instances[s.Address]; in != nil && in.Attaches(d.Volume.Address) {
			attachedBy = s.Address
		}
		if vol := v.volumeAt(d.Volume.Address, attachedBy); vol != nil && vol.Server != nil && vol.Server.ID == s.ID {
			all = append(all, vol)
		}
	}
	return all
}

// volumeDisks returns a server's attached volumes, and its pending attachments in their future slots.
func (v *View) volumeDisks(s *Server) (disks []state.Disk) {
	guest := s.Have
	if guest == nil {
		guest = &state.Instance{HardwareVersion: state.HardwareSCSITargets}
		if f := v.State.Desired.Index.Flavors[s.Block().Flavor]; f != nil {
			guest.Size = state.Size{EphemeralMiB: int64(f.Ephemeral), SwapMiB: int64(f.Swap)}
		}
	}
	if s.Have != nil && !s.Shelved {
		disks = s.Have.AttachedVolumes()
	}
	for _, at := range s.Block().Attach {
		switch pending := (&state.Volume{Address: at.Volume}); {
		case slices.ContainsFunc(disks, func(d state.Disk) bool { return d.Volume.Address == at.Volume }):
		case at.Boot:
			disks = append(disks, pending.BootDisk())
		default:
			disks = guest.WithVolume(disks, pending.DiskFor(disks))
		}
	}
	slices.SortFunc(disks, func(a, b state.Disk) int { return cmp.Compare(a.Volume.Slot, b.Volume.Slot) })
	return disks
}

// deviceOf returns the name of a volume in the definition of a server's domain.
func (v *View) deviceOf(s *Server, volume spec.Address) string {
	for _, d := range v.volumeDisks(s) {
		if d.Volume.Address == volume {
			return "/dev/vd" + spec.DiskLetters(d.Volume.Slot)
		}
	}
	return ""
}

// AttachVolume begins to attach a volume to the server with an id.
func (v *View) AttachVolume(ctx context.Context, server string, a Attachment) error {
	return v.editDisks(ctx, server, "attach_volume", func(s *Server, p *state.Put) ([]state.Put, error) {
		vol, err := v.Volume(a.Volume)
		if err != nil {
			return nil, err
		}
		if have := vol.Have; have != nil && !have.Pool.Shared && s.Host != nil && have.Host != s.Host.Address {
			return nil, Errorf(Invalid,
				"Invalid volume: volume %s is in a local pool of another host than the server's. "+
					"Make a server with the volume, or use a shared pool.", vol.ID)
		}
		volume, err := v.putOfAttached(vol, p, a)
		return []state.Put{volume}, cmp.Or(err, v.checkSlot(s))
	})
}

// checkSlot refuses another volume for a running server that has no slot left for it.
func (v *View) checkSlot(s *Server) error {
	if s.Have == nil || s.Power != spec.Running && s.Power != spec.Paused {
		return nil
	}
	host, op := v.Observed.Hosts[s.Have.Host], v.operationOn(s.Address)
	if host == nil || op != nil && op.Volume == nil && !host.LastSeen.After(op.Ended) {
		return nil // It may have been restarted since it was seen. The plan decides.
	}
	for i := range host.Domains {
		if d := &host.Domains[i]; d.UUID == s.Have.UUID && d.MostVolumes != nil && len(s.Block().Attach) >= *d.MostVolumes {
			advice := "Reboot it, or attach the volume while it is stopped."
			if s.Have.Found != nil { // An adopted guest starts with the slots that it had.
				advice = "Attach the volume while it is stopped."
			}
			return Errorf(Forbidden, "Server %s has room for %d volumes until it is restarted. %s",
				s.ID, *d.MostVolumes, advice).Because(TooManyDisks)
		}
	}
	return nil
}

// putOfAttached adds a volume to the Put of a server. It returns a Put of the volume, whose version keeps another
// request from attaching or deleting it meanwhile.
func (v *View) putOfAttached(vol *Volume, server *state.Put, a Attachment) (state.Put, error) {
	if vol.Address.Tenant() != server.Address.Tenant() {
		return state.Put{}, Errorf(Invalid, "Invalid volume: volume %s is of another project than the server.", vol.ID)
	}
	p, err := v.putOfVolume(vol)
	if err = cmp.Or(err, vol.checkStatus("attach", VolumeAvailable)); err != nil {
		return p, err
	}
	err = v.addVolume(server, &p, cmp.Or(server.ID, v.IDOf(server.Address)), a)
	return p, err
}

func (v *View) addVolume(server, volume *state.Put, serverID string, a Attachment) error {
	in := server.Block.Instance
	readOnly := volume.Attributes[AttrReadOnly] == "true"
	switch {
	case readOnly && a.Boot:
		return Errorf(Invalid, "Invalid volume: volume %s is read-only, so no server can boot from it.", a.Volume)
	case in.Attaches(volume.Address):
		return Errorf(Invalid, "Invalid volume: volume %s is named twice.", a.Volume)
	case !a.Boot && in.DataVolumes() >= spec.MaxVolumes:
		return Errorf(Forbidden, "A server has %d volumes at most, apart from a boot volume. Detach one first.",
			spec.MaxVolumes).Because(TooManyDisks)
	case len(a.Device) > MaxText:
		return Errorf(Invalid, "The name of a device has %d bytes at most.", MaxText)
	}
	in.Attach = append(slices.Clip(in.Attach), spec.Attach{Volume: volume.Address, Boot: a.Boot, ReadOnly: readOnly})
	SetAttribute(volume, AttrDevice, a.Device)
	SetAttribute(volume, state.AttrVolumeTag, a.Tag)
	setDeleteOnTermination(volume, serverID, a.DeleteOnTermination)
	return nil
}

func setDeleteOnTermination(volume *state.Put, serverID string, deletes bool) {
	if !deletes {
		serverID = ""
	}
	SetAttribute(volume, attrDeleteWith, serverID)
}

// putAtLaunch adds a volume to the Put of a new server, and returns the Put of the volume.
func (v *View) putAtLaunch(server *state.Put, a Attachment) (state.Put, error) {
	if a.New != nil {
		p, err := v.putOfNewVolume(*a.New)
		if err != nil {
			return p, err
		}
		err = v.addVolume(server, &p, server.ID, a)
		return p, err
	}
	vol, err := v.Volume(a.Volume)
	if err != nil {
		return state.Put{}, err
	}
	return v.putOfAttached(vol, server, a)
}

// AttachedVolume returns one of VolumesOf by its id.
func (v *View) AttachedVolume(s *Server, id string) (*Volume, error) {
	for _, vol := range v.VolumesOf(s) {
		if vol.ID == id {
			return vol, nil
		}
	}
	message := "Instance " + s.ID + " has no volume " + id + "."
	return nil, &Error{Kind: NotFound, Resource: "Attachment", Message: message}
}

// DetachVolume asks the guest of a server to release a volume. If it doesn't, the volume stays attached.
func (v *View) DetachVolume(ctx context.Context, server, volume string) error {
	return v.editDisks(ctx, server, "detach_volume", func(s *Server, p *state.Put) ([]state.Put, error) {
		vol, err := v.AttachedVolume(s, volume)
		if err != nil {
			return nil, err
		}
		if vol.Address == s.BootVolume() {
			return nil, Errorf(Invalid, "Cannot detach a root device volume.").Because(InUse)
		}
		if s.Power == spec.Paused { // A paused guest can't release a disk.
			return nil, wrongState(s, p.Action, "vm_state", s.VMState())
		}
		in := p.Block.Instance
		in.Attach = slices.DeleteFunc(slices.Clone(in.Attach),
			func(a spec.Attach) bool { return a.Volume == vol.Address })
		return nil, vol.checkStatus("detach", VolumeInUse, VolumeAttaching)
	})
}

// SetDeleteOnTermination sets whether an attached volume is deleted with its server.
func (v *View) SetDeleteOnTermination(ctx context.Context, s *Server, volume string, deletes bool) error {
	return v.UpdateVolume(ctx, volume, func(_ *Volume, p *state.Put) error {
		setDeleteOnTermination(p, s.ID, deletes)
		_, err := v.AttachedVolume(s, volume)
		return cmp.Or(err, checkUnlocked(s))
	})
}

// editDisks commits an edit of an idle server's volumes, together with the objects that edit returns.
func (v *View) editDisks(
	ctx context.Context, id, action string, edit func(*Server, *state.Put) ([]state.Put, error),
) error {
	t := Transition{Action: action, From: []spec.Power{spec.Running, spec.Stopped, spec.Paused, spec.Shelved}}
	return v.editInTurn(ctx, id, func() ([]state.Put, error) {
		s, err := v.Server(id)
		if err != nil {
			return nil, err
		}
		p, err := v.PutOf(s)
		if err = cmp.Or(err, t.Check(s)); err != nil {
			return nil, err
		}
		p.Action, p.Task = action, string(TaskUpdate)
		more, err := edit(s, &p)
		return append(more, p), err
	})
}

// volumesDeletedWith returns the deletions of the volumes that go with a server.
func (v *View) volumesDeletedWith(s *Server) (puts []state.Put) {
	for _, at := range s.Block().Attach {
		if o, ok := v.State.Objects.Get(string(at.Volume)); ok && !o.Deleted && o.Attributes[attrDeleteWith] == s.ID {
			puts = append(puts, v.volumeAt(o.Address, "").deletion())
		}
	}
	return puts
}

// AttachmentID returns an id for the tie between a volume and its server.
func (v *View) AttachmentID(vol *Volume) string { return v.DeriveID(vol.ID + " at " + vol.Server.ID) }
