package snapshot

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// plannedParts returns the names, sizes and pools of the disks that an operation will take. A size is 0 if it isn't
// known.
func plannedParts(given *input.Given, out *draft.Draft, op *state.Operation) (parts []state.SnapshotPart) {
	add := func(name string, pool state.Pool, bytes int64) {
		if op.Snapshot.Takes(name) && (name == "root" || op.Kind == state.OfDisks) {
			parts = append(parts, state.SnapshotPart{Of: state.BackupDisk{Name: name, Bytes: bytes}, Pool: pool})
		}
	}
	if v := op.Volume; v != nil {
		bytes := v.Bytes
		if want := given.Index.Volumes[v.Address]; want != nil { // It may grow first.
			bytes = max(bytes, int64(want.Size)<<20)
		}
		add(string(v.Address.Local()), v.Pool, bytes)
		return parts
	}
	in, _ := given.State.Instances.Get(string(op.Instance))
	if create := out.FindJob(state.Create, op.Instance); create != nil {
		in = create.Op.Build
	}
	if in == nil {
		return nil
	}
	if len(in.OwnDisks()) == 0 {
		if in.BootImage == nil {
			add("root", in.Pool, in.Size.DiskMiB<<20)
		}
		if in.Size.EphemeralMiB > 0 {
			add("ephemeral", in.Pool, in.Size.EphemeralMiB<<20)
		}
	}
	for _, d := range in.BackedUpDisks() {
		add(d.Name, in.PoolOf(d.Disk), d.Bytes)
	}
	return parts
}

// Choose decides which disks an operation takes instantly and which it copies, and says so.
func Choose(given *input.Given, out *draft.Draft, op *state.Operation) (details []string) {
	if in, ok := given.State.Instances.Get(string(op.Instance)); ok && op.Kind != state.OfDisks {
		return []string{fmt.Sprintf("a full copy of its root disk, at most %s", phrase.RoughBytes(in.Size.DiskMiB<<20))}
	}
	whyCopied := chooseOverlays(given, op)
	var instant, copied []string
	var bytes int64
	for _, p := range plannedParts(given, out, op) {
		if p.Pool.Traits().InstantSnapshots || op.Snapshot.Overlays(p.Of.Name) {
			instant = append(instant, p.Of.Name)
		} else {
			copied, bytes = append(copied, p.Of.Name), bytes+p.Of.Bytes
		}
	}
	if len(instant) > 0 && len(copied) == 0 {
		details = append(details, "taken instantly")
	} else if len(instant) > 0 {
		details = append(details, "instant for "+phrase.List(instant, 8))
	}
	if len(copied) > 0 {
		details = append(details,
			fmt.Sprintf("a full copy of %s, at most %s", phrase.List(copied, 8), phrase.RoughBytes(bytes)))
	}
	if len(copied) > 0 && whyCopied != "" {
		details[len(details)-1] += ", because " + whyCopied
	}
	if len(details) == 2 || op.Snapshot.Overlaid != "" && len(instant) > 1+strings.Count(op.Snapshot.Overlaid, ",") {
		details = append(details, "a running guest is paused for a moment")
	}
	return details
}

// warnBorrowed names the disks that a snapshot of a whole guest lacks.
func warnBorrowed(out *draft.Draft, in *state.Instance, s *state.DiskSnapshot) {
	for i := 0; in != nil && i < len(in.Disks); i++ {
		if d := in.Disks[i]; d.Borrowed && !d.CDROM {
			out.Warn(plan.Message{Code: plan.CodeAdopted, Address: in.Address,
				Summary: fmt.Sprintf("%s will lack %s, which is read-only, shareable or in no pool", s.Address, d.Path)})
		}
	}
	if in != nil && in.UncopiedDevices() != "" {
		out.Warn(plan.Message{Code: plan.CodeHardware, Address: in.Address,
			Summary: fmt.Sprintf("%s will lack %s", s.Address, in.UncopiedDevices())})
	}
}

// refuseAsImage drops the jobs that would boot a guest from a snapshot without a root disk.
func refuseAsImage(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		var image spec.Address
		switch op := &j.Op; {
		case j.Approved || op.Build == nil || op.Kind != "":
		case op.Action == state.Create, op.Action == state.RebuildOrRestore:
			image = op.Build.Image
		case op.Action == state.Rescue:
			image = op.Build.Rescue
		}
		if image.Kind() != "snapshot" {
			continue
		}
		s, taken := given.State.Snapshots.Get(string(image))
		if taking := out.SnapshotJob(image); !taken && taking != nil {
			s = new(*taking.Op.Snapshot)
			s.Parts = plannedParts(given, out, &taking.Op)
		}
		if s != nil && !s.HasRoot() {
			j.Dropped = true
			out.Fail(plan.Message{
				Code: plan.CodeNoImage, Address: j.Op.Instance, Source: given.Index.Instances[j.Op.Instance].Source,
				Summary: fmt.Sprintf("%s can't boot from %s, which has no root disk", j.Op.Instance, image),
				Detail: []string{
					"Make a volume with snapshot = " + string(image.Local()) + ", and attach it with boot = true.",
				},
			})
		}
	}
}
