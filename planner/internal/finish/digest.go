package finish

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// decidedOperations returns the operations of a plan without backups, precached images and barriers.
func decidedOperations(p *plan.Plan) []*state.Operation {
	decided := make([]*state.Operation, 0, len(p.Operations))
	for i := range p.Operations {
		if op := &p.Operations[i]; !op.Background() && op.Action != state.Barrier {
			decided = append(decided, op)
		}
	}
	return decided
}

// finish adds what a plan does besides its operations, and returns the digest.
func (w *hasher) finish(p *plan.Plan) string {
	w.strings(p.Cancel)
	for _, a := range p.Discard {
		w.text(string(a))
	}
	for _, set := range p.Stops {
		w.text(fmt.Sprintf("stop %s %t %t", set.UUID, set.Lift, set.Hard))
	}
	for _, wave := range p.Waves {
		w.text(fmt.Sprintf("wave %q %q", wave.Hosts, wave.Stops))
	}
	return "sha256:" + hex.EncodeToString(w.sum.Sum(nil))
}

// withoutPlacement returns the effect of a plan without what other stacks influence: operations' IDs and order, hosts,
// assigned IP addresses, and the live moves that only make room. Its digest stays the same when another stack applies,
// as long as everything still fits.
func withoutPlacement(p *plan.Plan) *plan.Plan {
	bare := &plan.Plan{Changes: p.Changes, Cancel: p.Cancel, Discard: p.Discard, Waves: p.Waves, Stops: p.Stops}
	counted := map[spec.Address]bool{} // instances whose live moves are accounted for
	for i := range p.Operations {
		if op := &p.Operations[i]; op.Action == state.Resize {
			counted[op.Instance] = true
		}
	}
	for _, op := range p.Operations {
		if op.Action == state.Migrate && op.Kind == state.Live {
			if counted[op.Instance] {
				continue
			}
			counted[op.Instance], op.Reason = true, state.Reason{}
		}
		op.ID, op.From, op.To, op.After = "", "", "", nil
		op.KeptAssignment = nil
		if op.Assignment != nil {
			op.Assignment = &hardware.Assignment{Needs: op.Assignment.Needs}
		}
		if op.Build != nil {
			in := *op.Build
			in.Host, in.Generation, in.VirtType, in.Arch, in.Machine, in.CPU = "", 0, "", "", "", ""
			in.NICs = slices.Clone(in.NICs)
			for i := range in.NICs {
				in.NICs[i].IP, in.NICs[i].IPv6 = "", ""
			}
			op.Build = &in
		}
		if op.Volume != nil {
			op.Volume = new(*op.Volume)
			op.Volume.Host = ""
		}
		bare.Operations = append(bare.Operations, op)
	}
	slices.SortStableFunc(bare.Operations, func(a, b state.Operation) int {
		return cmp.Compare(a.Subject(), b.Subject())
	})
	return bare
}

// hasher hashes values together with their lengths, so that different sequences never yield the same bytes.
type hasher struct {
	sum hash.Hash
	buf []byte
}

func (w *hasher) count(n int) { w.number(int64(n)) }

func (w *hasher) number(n int64) {
	w.buf = binary.BigEndian.AppendUint64(w.buf[:0], uint64(n))
	w.sum.Write(w.buf)
}

func (w *hasher) text(s string) {
	w.buf = binary.BigEndian.AppendUint64(w.buf[:0], uint64(len(s)))
	w.buf = append(w.buf, s...)
	w.sum.Write(w.buf)
}

func (w *hasher) strings(all []string) {
	w.count(len(all))
	for _, s := range all {
		w.text(s)
	}
}

// flag writes nothing unless it is set, so that older plans keep their digests.
func (w *hasher) flag(name string, isSet bool) {
	if isSet {
		w.text(name)
	}
}

func (w *hasher) operation(op *state.Operation) {
	w.text(op.ID)
	w.text(string(op.Action))
	w.text(string(op.Instance))
	w.text(string(op.From))
	w.text(string(op.To))
	w.text(string(op.Kind))
	w.text(op.Reason.Code)
	w.text(string(op.Unit))
	w.text(string(op.Block))
	w.strings(op.After)
	w.size(op.Size)
	w.recovery(op.Recovery)
	if op.Action == state.Resize {
		// Only resizes hash these, so that plans from before resizes existed keep their digests.
		w.text(string(op.Flavor))
		w.size(op.Spare)
	}
	if op.Action == state.Rescue {
		w.text(string(op.Build.Rescue))
		w.number(op.Size.RescueMiB)
	}
	w.flag("read-only", op.ReadOnly)
	w.flag(fmt.Sprint("buses ", op.Buses), len(op.Buses) > 0)
	if op.Action == state.MoveDisks {
		w.text(op.Pool.Path)
	}
	w.flag("was on", op.WasOn)
	w.flag("overrules", op.Overrules)
	w.flag("keeps source", op.KeepsSource)
	w.flag("reverts", op.Reverts)
	w.flag("onto replica", op.OntoReplica) // Compares is left out, because it follows the clock and the disks' filling.
	w.flag("doubt "+op.Doubt, op.Doubt != "")
	w.flag("firmware "+op.Firmware, op.Firmware != "")
	if op.Key != nil {
		w.text(fmt.Sprint("key ", op.Key.User, op.Key.Key))
	}
	w.setup(op.Setup)
	w.assignments(op)
	if op.Snapshot != nil {
		w.text(string(op.Snapshot.Address))
		w.flag("only "+op.Snapshot.Only, op.Snapshot.Only != "")
		w.flag("overlaid "+op.Snapshot.Overlaid, op.Snapshot.Overlaid != "")
	}
	if op.Move != nil {
		w.text(fmt.Sprint(op.Subject(), op.Named, op.Move.Pools))
	}
	if op.Backup != nil {
		w.backupJob(op.Backup, op.Kind)
	}
	if len(op.Swaps) > 0 {
		w.strings(op.RevertedTrash())
	}
	if v := op.Volume; v != nil {
		w.strings([]string{"volume", string(v.Address), v.UUID, v.Serial, string(v.Host), v.Path, v.Format})
		w.number(v.Bytes)
	}
	if op.Build == nil {
		w.count(0)
		return
	}
	w.count(1)
	w.instance(op.Build)
}

func (w *hasher) backupJob(job *state.BackupJob, kind state.Kind) {
	w.strings(append([]string{"backup", job.Disk, job.Store.Folder, job.Store.Pool.Path}, job.IDs...))
	if job.Store.Bucket+job.Store.Key+job.CopyTo.Bucket != "" {
		w.strings([]string{job.Store.Bucket, job.Store.Key, job.CopyTo.Bucket, job.CopyTo.Key})
	}
	if job.Note != "" || len(job.Without) > 0 {
		w.strings(append([]string{job.Note}, job.Without...))
	}
	if job.Snapshot != nil {
		w.text(job.Snapshot.Disk.Path)
	}
	if kind == state.FromSnapshot {
		w.text(string(job.Snapshot.Address))
	}
}

// assignments writes nothing for an operation without any, so that older plans keep their digests.
func (w *hasher) assignments(op *state.Operation) {
	if op.Assignment != nil || op.KeptAssignment != nil {
		data, _ := json.Marshal([]*hardware.Assignment{op.Assignment, op.KeptAssignment}) // Plain data can't fail.
		w.text(string(data))
	}
}

func (w *hasher) size(s state.Size) {
	for _, n := range []int64{int64(s.VCPUs), s.MemoryMiB, s.DiskMiB, s.EphemeralMiB, s.SwapMiB} {
		w.number(n)
	}
}

func (w *hasher) instance(in *state.Instance) {
	for _, s := range []string{
		string(in.Address), in.Stack, in.UUID, in.Domain, in.Name, string(in.Host), string(in.Flavor), string(in.Image),
		in.ImageDigest, in.ImageSource, in.ImageChecksum, in.Pool.Path, in.VirtType, in.Arch, in.Machine, in.CPU,
		string(in.UserData), string(in.Phase),
	} {
		w.text(s)
	}
	w.number(int64(in.Incarnation))
	w.number(int64(in.Generation))
	w.number(int64(in.TrashRetention))
	w.number(int64(in.ShutdownTimeout))
	w.size(in.Size)
	w.count(len(in.NICs))
	for _, n := range in.NICs {
		w.strings([]string{n.Name, string(n.Network), n.MAC, n.IP, n.Model})
		if n.IPv6 != "" || n.Extra != "" || n.Tag() != 0 { // Plans without these keep their digests.
			w.strings([]string{n.IPv6, n.Extra, strconv.Itoa(n.Tag())})
		}
		w.flag("slot "+strconv.Itoa(n.Slot), n.Slot != 0)
		w.flag("disconnected", n.Disconnected)
	}
	for _, d := range in.AttachedVolumes() {
		w.strings([]string{"volume", string(d.Volume.Address), d.Volume.UUID, d.Path})
		w.number(int64(d.Volume.Slot))
		w.flag("bus "+d.Volume.Bus, d.Volume.Bus != "")
	}
	if s := in.Security; s != nil { // MemberRules are left out: they follow from the addresses that are assigned.
		w.strings(append([]string{"security", strconv.FormatBool(s.Closed)}, s.Rules...))
		for _, n := range in.NICs {
			w.strings([]string{strconv.FormatBool(n.Open), n.Allowed})
			if n.Allow != "" {
				w.text(n.Allow)
			}
		}
	}
	if in.Found != nil {
		w.text(in.Found.Digest)
	}
	if in.ComputerName != "" {
		w.text("computer " + in.ComputerName)
	}
	w.setup(in.Setup)
	if in.IsVolumeBacked() {
		w.text(fmt.Sprintf("boot %q", in.BootImage.Properties))
	}
	flags := 0
	if in.Stopped {
		flags |= 1
	}
	if in.Pool.Shared {
		flags |= 2
	}
	w.count(flags)
}

// setup writes nothing for an instance without one, so that older plans keep their digests.
func (w *hasher) setup(s *state.Setup) {
	if s == nil {
		return
	}
	w.text(fmt.Sprintf("setup %q %q %q", s.Boot, s.Properties, s.Patch))
	if !s.IO.IsZero() {
		w.text(fmt.Sprint("io ", s.IO))
	}
	if !s.Tuning.IsZero() || s.Security != (spec.BootSecurity{}) {
		w.text(fmt.Sprint("tuning ", s.Tuning, s.Security))
	}
	for _, v := range s.VolumeIO {
		w.text(fmt.Sprint("iotune ", v))
	}
	w.flag("smbios "+s.SMBIOSUUID, s.SMBIOSUUID != "")
	for _, d := range s.Devices {
		w.strings([]string{"device", d.Name, d.String()})
		w.flag("allow_setuid", d.AllowSetuid)
		w.flag("port "+d.Port, d.Port != "")
	}
	w.count(len(s.Drives))
	for _, d := range s.Drives {
		w.count(d.Slot)
		w.strings([]string{string(d.Medium.Image), d.Medium.Digest, d.Medium.Source, d.Medium.Checksum})
	}
}

func (w *hasher) recovery(r *state.Recovery) {
	if r == nil {
		return
	}
	w.strings(r.Blank)
	for _, file := range slices.Sorted(maps.Keys(r.Pools)) {
		w.strings([]string{file, r.Pools[file].Path})
	}
}
