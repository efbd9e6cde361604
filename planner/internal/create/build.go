package create

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/windows"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// buildInstance returns a new instance on h as it will be recorded, and the jobs that its creation must wait for. On
// failure it adds an error and returns false.
func (c *Creator) buildInstance(
	in *spec.Instance, q *placement.Request, h *fleet.Host,
) (*state.Instance, []*draft.Job, bool) {
	if c.revivals[in.Address] == nil && c.volumes.RefuseSerialClashes(in) {
		return nil, nil, false
	}
	nics, after, ok := c.ports.Assign(in, c.revivals[in.Address])
	if !ok {
		return nil, nil, false
	}
	disks, volumes, ok := c.volumes.AttachAtBoot(in, h)
	if !ok {
		return nil, nil, false
	}
	after = append(after, volumes...)
	life, _ := c.given.State.Lives.Get(string(in.Address))
	b := &state.Instance{
		Address: in.Address, Stack: c.given.StackOf(in.Address), Incarnation: life + 1, Generation: 1,
		Phase: state.Building,
		Name:  in.Name, Host: h.Address(), Size: q.Size, Flavor: in.Flavor, Pool: q.Pool, NICs: nics, Disks: disks,
		VirtType: virtType(h), Arch: h.Inventory().Arch,
		Machine:  cmp.Or(c.formerMachine(in, h, q.Machine), c.chooseMachine(in, h, q.Machine)),
		UserData: in.UserData.HMAC, Stopped: in.State == spec.Stopped,
		TrashRetention: in.TrashRetention, ShutdownTimeout: in.ShutdownTimeout, MovesDespite: in.MovesDespite(),
		HardwareVersion: state.HardwareSCSITargets,
	}
	b.BootImage = c.volumes.BootImage(in)
	if in.Image != "" {
		b.TakeImage(q.Image)
	}
	port.ApplySecurity(c.given, in, b)
	b.UUID = state.InstanceUUID(c.given.ClusterID(), in.Address, b.Incarnation)
	if r := c.revivals[in.Address]; r != nil {
		b = c.withIdentity(b, r)
	}
	if c.revivals[in.Address] == nil && windows.Configures(c.given, in, b) {
		b.ComputerName = b.NewComputerName()
	}
	b.Domain = state.DomainName(b.UUID, in.Name)
	// For a guest of a lost fleet, Admit has looked for its UUID. An earlier attempt may have left the name.
	if b.RestoredIn == "" && !c.locator.CheckNameFree(in.Address, in.Source, b.Domain, h) {
		return nil, nil, false
	}
	return b, after, true
}

func virtType(h *fleet.Host) string {
	if h.Spec.VirtType != "" {
		return h.Spec.VirtType
	}
	if types := h.Inventory().VirtTypes; len(types) > 0 {
		return types[0]
	}
	return ""
}

// planCreate adds and returns the job that creates b. A pause or suspend follows it if the spec wants that state.
func (c *Creator) planCreate(
	in *spec.Instance, b *state.Instance, h *fleet.Host, after []*draft.Job, explained *placement.Placement,
) *draft.Job {
	if b = images.WithWantedSetup(c.given, in, b); len(in.Attach) > 0 {
		b = b.WithVolumesInOrder()
	}
	reason := state.Reason{Code: plan.ReasonNew, Message: "new in the spec" + draft.At(in.Source)}
	last := c.given.Undeletable(in.Address)
	if missed := c.given.Missed(in.Address); missed != nil && missed.UUID != b.UUID {
		reason.Code = plan.ReasonSuccessor
	}
	o := placement.Occupant{Instance: in.Address, Group: in.Group, Size: b.Size, Pool: b.Pool}
	if c.draft.Claims[h] != nil {
		after = append(after, c.draft.Claims[h])
	}
	change := &plan.Change{
		Address: in.Address, Name: in.Address.Short(), Action: plan.ActCreate, To: h.Address(), Reason: reason,
		Placement: explained,
	}
	change.Details, change.Facts = c.describe(in, b)
	if b.RecordedStop != nil && b.Stopped {
		change.Details = append(change.Details, "it stays off: it was "+b.RecordedStop.String())
	}
	if f := c.given.Failures(in.Address, state.Create); f.Error != "" {
		change.Details = append(change.Details,
			fmt.Sprintf("tried before on %s: %s", c.given.HostName(f.LastHost), f.Error))
	}
	if last != nil && last.UUID != b.UUID && b.RestoredIn == "" {
		if _, shelved := c.given.State.Shelved.Get(string(in.Address)); !shelved {
			change.Facts.Undeletable = true
			change.Details = append(change.Details,
				"new disks: "+advise.Command("undelete %s", in.Address.Block())+
					" would bring back those that are in the trash until "+
					phrase.Time(last.Expires))
		}
	}
	j := c.draft.Add(&draft.Job{
		Op: state.Operation{
			Action: state.Create, Instance: in.Address, To: h.Address(), Reason: reason, Build: b, Size: b.Size,
		},
		From: -1, To: h.Ordinal, Occupant: o, After: after,
	}, change)
	var then state.Action
	switch in.State {
	case spec.Paused:
		then = state.Pause
	case spec.Suspended:
		if guard.RefuseSuspend(c.draft, in, b.Assignment.Asked()) { // It returns with the devices that it had.
			return j
		}
		then = state.Suspend
	default:
		return j
	}
	c.draft.Add(&draft.Job{
		Op: state.Operation{
			Action: then, Instance: in.Address, Reason: draft.StateReason(in.State),
			Block: c.given.State.UpdateScope(in),
		},
		From: -1, To: -1, Occupant: o, After: []*draft.Job{j}, Change: change,
	}, nil)
	return j
}

const emptyDisk = "empty disk"

func (c *Creator) describe(in *spec.Instance, b *state.Instance) ([]string, plan.Facts) {
	f := c.given.Index.Flavors[in.Flavor]
	d, facts := []string{"flavor " + f.Name}, plan.Facts{Flavor: f.Name}
	if in.Flavor.IsDerived() {
		facts.Flavor = ""
		d = []string{fmt.Sprint("vcpus ", f.VCPUs), "ram " + f.RAM.Written()}
		if f.Disk > 0 && !b.IsVolumeBacked() {
			d = append(d, "disk "+f.Disk.Written())
		}
	}
	if b.IsBlank() && b.CreatedAt.IsZero() {
		d = append(d, emptyDisk)
	}
	if b.IsVolumeBacked() {
		d = append(d, "boots from "+string(b.BootVolume()))
	}
	if pool := c.given.PoolAddress(b.Pool); in.Pool == "" && !b.IsVolumeBacked() && len(c.given.Spec.Pools) > 1 &&
		pool != "" {
		d = append(d, "in "+string(pool))
	}
	if b.ComputerName != "" {
		d = append(d, "computer name "+b.ComputerName)
	}
	for _, drive := range in.CDROMs {
		if drive.Image != "" {
			d = append(d, "cdrom "+drive.Image.Short())
		}
	}
	if tpm := b.TPM(); !tpm.IsZero() {
		d = append(d, "tpm "+tpm.String())
	}
	if len(in.XMLPatch) > 0 {
		d = append(d, "xml_patch with "+phrase.Count(len(in.XMLPatch), "edit", "edits"))
	}
	for _, n := range b.NICs {
		for ip := range n.IPs {
			facts.AddressDetails = append(facts.AddressDetails, "address "+ip)
		}
	}
	d = append(d, facts.AddressDetails...)
	for _, device := range in.Devices {
		d = append(d, "device "+device.Source())
	}
	if len(in.Devices) > 0 {
		d = append(d, guard.DescribeDevices(b.Host.Short()))
	}
	if in.Autostart {
		d = append(d, "autostart")
	}
	if in.State != spec.Running && in.State != "" {
		d = append(d, "state "+string(in.State))
	}
	return d, facts
}
