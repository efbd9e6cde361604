package cloud

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// NewSnapshot is a request for an image of a server's root disk, or of its volumes if it boots from one.
type NewSnapshot struct {
	Name       string
	Properties map[string]string
	Attributes map[string]string // of its object
	Backup     *Backup           // nil for a plain snapshot
}

// Backup makes a snapshot one of a series. Once it is taken, only the newest Rotation of the series are kept.
type Backup struct {
	Type     string // tells the series of one server apart, such as "daily"
	Rotation int
}

// Snapshot begins to copy the root disk of a server, also in a folder's stack. It returns the id of the image, which
// is active once the copy is complete.
func (v *View) Snapshot(ctx context.Context, server string, n NewSnapshot) (id string, err error) {
	s, err := v.serverToCopy(server, n)
	if err != nil {
		return "", err
	}
	if s.Address.Tenant() == "" {
		return v.snapshotOfHostStack(ctx, s, n)
	}
	var made state.Put
	asks := false
	err = v.Edit(ctx, func() ([]state.Put, error) {
		if s, err = v.serverToCopy(server, n); err != nil {
			return nil, err
		}
		made = v.snapshotObject(s, n)
		if asks = !v.State.OwnedByAPI(s.Address.Tenant()) || s.Object == nil || s.Object.Block.Instance == nil; asks {
			return []state.Put{made}, nil
		}
		// The server has a task too, so that no later request, such as a rebuild, comes before the copy.
		busy, err := v.PutOf(s)
		if err != nil {
			return nil, err
		}
		busy.Action, busy.Task, busy.Was, busy.Block.Instance.State = n.action(), string(TaskSnapshot), s.Power, s.Power
		made.Task = string(TaskSnapshot)
		made.Block.Snapshot = &spec.Snapshot{Address: made.Address, Name: made.Address.Label(), Instance: s.Address}
		made.Block.Snapshot.AllDisks = s.Have.IsVolumeBacked()
		return []state.Put{made, busy}, nil
	})
	if err != nil || !asks {
		return made.ID, err
	}
	err = v.Command(ctx, askSnapshot(s, made.Address.Label()))
	if err != nil && v.lastTryOf(made.Address) == nil {
		_ = v.deleteObject(context.WithoutCancel(ctx), made.Address) // Otherwise it stays, as a killed image.
	}
	return made.ID, err
}

func askSnapshot(s *Server, name string) plan.Ask {
	return plan.Ask{Action: plan.AskSnapshot, Instance: s.Address, Name: name, AllDisks: s.Have.IsVolumeBacked()}
}

// action returns Nova's name for the request.
func (n NewSnapshot) action() string {
	if n.Backup != nil {
		return "createBackup"
	}
	return "createImage"
}

// serverToCopy returns the server with an id, if the snapshot can be taken of it now. A lock doesn't prevent that.
func (v *View) serverToCopy(id string, n NewSnapshot) (*Server, error) {
	s, err := v.Server(id)
	if err = cmp.Or(v.RequireOperator(), err); err != nil {
		return nil, err
	}
	switch {
	case n.Name == "":
		return nil, Errorf(Invalid, "The image needs a name.")
	case n.Backup != nil && n.Backup.Rotation < 0:
		return nil, Errorf(Invalid, "The rotation of a backup can't be negative.")
	case n.Backup != nil && s.BootVolume() != "":
		return nil, Errorf(Invalid, "Backup is not supported for volume-backed instances.")
	case s.Task != "":
		return nil, wrongState(s, n.action(), "task_state", string(s.Task))
	case s.Fault != nil || s.AwaitsConfirmation() || !slices.Contains(onHost, s.Power):
		return nil, wrongState(s, n.action(), "vm_state", s.VMState())
	}
	inherited := s.Have.PropertiesWith(v.State.WantedImage(s.Have.Image))
	all := map[string]string{}
	maps.Copy(all, inherited)
	maps.Copy(all, n.Properties)
	return s, cmp.Or(checkImageText(n.Name, nil, n.Properties), checkProperties(all))
}

// changedHardware returns the first property that differs between two images and has an effect on guests, or "".
func changedHardware(before, after map[string]string) string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	for _, name := range names {
		if lang.ImagePropertyCounts(name) && before[name] != after[name] {
			return name
		}
	}
	return ""
}

// hardwareIn returns those of an image's properties that have an effect on guests, or nil.
func hardwareIn(properties map[string]string) map[string]string {
	all := maps.Clone(properties)
	if maps.DeleteFunc(all, func(name, _ string) bool { return !lang.ImagePropertyCounts(name) }); len(all) == 0 {
		return nil
	}
	return all
}

func inheritedError(property string) error {
	return Errorf(Invalid, "The property %s of a snapshot can't be changed. Take another, with the property in its "+
		"metadata, or download it and upload it as an image.", property)
}

// snapshotObject returns the object that holds a snapshot's client attributes.
func (v *View) snapshotObject(s *Server, n NewSnapshot) state.Put {
	p := v.NewObjectIn(s.Address.Tenant(), "snapshot", n.Name)
	p.Attributes = map[string]string{}
	maps.Copy(p.Attributes, n.Attributes)
	properties := map[string]string{
		PropertyImageType: "snapshot", PropertyInstance: s.ID, "base_image_ref": v.LaunchImageID(s),
	}
	for _, vol := range v.VolumesOf(s) {
		if vol.DeleteOnTermination && s.Have.IsVolumeBacked() {
			p.Attributes[attrDeletePart+string(vol.Address.Local())] = "true"
		}
	}
	if b := n.Backup; b != nil {
		properties[PropertyImageType], properties["backup_type"] = "backup", b.Type
		p.Attributes[state.AttrSeries], p.Attributes[state.AttrRotation] = s.ID+" "+b.Type, strconv.Itoa(b.Rotation)
	}
	for _, from := range []map[string]string{properties, n.Properties} {
		for name, value := range from {
			p.Attributes[attrProperty+name] = value
		}
	}
	hardware := n.Properties
	if s.Have.IsVolumeBacked() { // The record's boot volume lacks what a client has set on it; see AttrImageMetadata.
		hardware = spec.MergeProperties(s.Block().Properties, hardware)
	}
	for name, value := range hardwareIn(hardware) {
		p.Attributes[state.AttrSnapshotProperty+name] = value
	}
	return p
}

// snapshotOfHostStack takes a snapshot in the stack that has no objects. Its name is therefore its label.
func (v *View) snapshotOfHostStack(ctx context.Context, s *Server, n NewSnapshot) (string, error) {
	a, err := spec.ParseAddress("snapshot." + n.Name)
	switch {
	case n.Backup != nil:
		return "", v.ownedByFolder(s.Address, s.Block().Source) // A backup block does that.
	case err != nil || a.Label() != n.Name || len(n.Properties)+len(n.Attributes) > 0:
		return "", Errorf(Invalid, "In the stack that has the hosts, a snapshot has no properties, and its name "+
			"has only letters, digits, - and _.")
	}
	return v.IDOf(a), v.Command(ctx, askSnapshot(s, n.Name))
}

// deleteObject deletes the object at an address, if there is one.
func (v *View) deleteObject(ctx context.Context, a spec.Address) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		o, ok := v.State.Objects.Get(string(a))
		if !ok {
			return nil, nil
		}
		p := o.Edit()
		p.Delete, p.Action = true, "delete"
		return []state.Put{p}, nil
	})
}
