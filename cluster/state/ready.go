package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Lenient is the kind of a CheckReady that ends as done even if its guest doesn't get ready.
const Lenient Kind = "lenient"

// The steps that an operation commits about the readiness of its guest.
const (
	StepNotReady   = "not ready: "  // is followed by what the guest lacked
	StepSuperseded = "superseded"   // the wait was given up, because another rebuild follows
	StepReadyAgain = "ready again"  // the guest got ready after an undo
	StepSerialMark = "serial from " // is followed by the place in the serial log at which a boot began
)

// Watch is what a guest must do after a boot to count as ready.
type Watch struct {
	Ready      *spec.Ready // nil: it only has to run
	MinHealthy time.Duration
	AutoRevert bool
}

// IsSet reports whether there is anything to wait for.
func (w Watch) IsSet() bool { return w.Ready != nil || w.MinHealthy > 0 }

// WatchOf returns the watch of an instance, from its own blocks and the update block of its group.
func (d *Desired) WatchOf(instance spec.Address) (w Watch) {
	if d == nil || d.Index.Instances[instance] == nil {
		return w
	}
	in := d.Index.Instances[instance]
	w.Ready = in.Ready
	updates := [2]*spec.Update{in.Update}
	if g := d.Index.Groups[in.Group]; g != nil {
		updates[1] = g.Update
	}
	for _, u := range updates {
		if u != nil {
			w.MinHealthy, w.AutoRevert = max(w.MinHealthy, u.MinHealthyTime), w.AutoRevert || u.AutoRevert
		}
	}
	return w
}

// Wanted identifies all that a rollout brings to an instance: its image, size and user data. It is 0 for an instance
// that is not in the spec.
func (d *Desired) Wanted(instance spec.Address) Fingerprint {
	in := d.Index.Instances[instance]
	if in == nil {
		return 0
	}
	size := d.SizeOf(in)
	text := fmt.Append(nil, size.VCPUs, size.MemoryMiB, size.DiskMiB, size.EphemeralMiB, size.SwapMiB)
	if image := d.Index.Images[in.Image]; image != nil {
		text = fmt.Appendf(text, " %q %q %q", image.Wording(), image.Checksum, image.Digest)
	}
	return FingerprintOf(append(text, in.UserData.HMAC...))
}

// wantedWithCheck is Wanted, and also changes with the instance's ready block, which may be what was wrong.
func (d *Desired) wantedWithCheck(instance spec.Address) Fingerprint {
	ready := d.WatchOf(instance).Ready
	text := fmt.Append(nil, d.Wanted(instance), ready.Describe())
	if ready != nil {
		text = fmt.Append(text, int64(ready.Timeout))
	}
	return FingerprintOf(text)
}

// Setback is the record of a guest that didn't get ready. It is dropped once none of Away and Halts is left.
type Setback struct {
	Why    string `json:"why"`
	Action Action `json:"action"` // of the operation after which it didn't get ready
	// Away is set until the guest is seen ready, or is stopped on purpose.
	Away bool `json:"away,omitempty"`
	// Reverted is set if the guest got its old disks or size back.
	Reverted bool `json:"reverted,omitempty"`
	// Halts identifies the edit that failed, while the spec still has it. No controller or watcher goes on with it.
	Halts Fingerprint `json:"halts,omitempty"`
	// SerialMark is that of the guest's last boot; see Operation.SerialMark.
	SerialMark string `json:"serial_mark,omitempty"`
}

// IsAway reports whether the guest has yet to be seen ready. s may be nil.
func (s *Setback) IsAway() bool { return s != nil && s.Away }

// HasHalted reports whether the guest has halted a rollout. s may be nil.
func (s *Setback) HasHalted() bool { return s != nil && s.Halts != 0 }

// Setbacks returns the instances that have a Setback, in order of address.
func (st State) Setbacks() (all []*Instance) {
	if !st.isIndexed() {
		for _, in := range st.Instances.All() {
			if in.Setback != nil {
				all = append(all, in)
			}
		}
		return all
	}
	for a := range st.index.setbacks.All() {
		in, _ := st.Instances.Get(a)
		all = append(all, in)
	}
	return all
}

// Lack returns why the operation's guest didn't get ready, if that was committed.
func (o *Operation) Lack() (string, bool) { return o.lastStepWith(StepNotReady) }

// SerialMark returns the place in the serial log at which the operation last booted its guest, or "".
func (o *Operation) SerialMark() string {
	mark, _ := o.lastStepWith(StepSerialMark)
	return mark
}

// SerialMarkFor returns the SerialMark of the boot that an operation waits for, or "" if it is unknown. For a
// CheckReady, an earlier operation has booted the guest.
func (st State) SerialMarkFor(op *Operation) string {
	if op.SerialMark() != "" || op.Action != CheckReady {
		return op.SerialMark()
	}
	for _, id := range op.After {
		if boot, ok := st.Operations.Get(id); ok && boot.SerialMark() != "" {
			return boot.SerialMark()
		}
	}
	if in, ok := st.Instances.Get(string(op.Instance)); ok && in.Setback != nil {
		return in.Setback.SerialMark
	}
	return ""
}

func (o *Operation) lastStepWith(prefix string) (string, bool) {
	for _, step := range slices.Backward(o.Steps) {
		if rest, ok := strings.CutPrefix(step, prefix); ok {
			return rest, true
		}
	}
	return "", false
}

// WatchesGuest reports whether an operation waits by itself until its guest is ready. Any other boot needs a CheckReady.
func (o *Operation) WatchesGuest() bool {
	isOff := o.Action == Resize && o.Block == "" // Only a resize of a running guest is under an update limit.
	return o.Variant().Readiness == ReadyWatched && !isOff
}

// Renews returns what a rebuild or a resize gives its guest: "disks" or "size".
func (o *Operation) Renews() string {
	if o.Action == Resize {
		return "size"
	}
	return "disks"
}

// wantedBy returns Operation.Wanted for an operation that starts.
func (t *transition) wantedBy(op *Operation) Fingerprint {
	if t.Level < levelRealSize || op.Action != RebuildOrRestore && op.Action != Resize ||
		!t.Desired.WatchOf(op.Instance).IsSet() {
		return 0
	}
	return t.Desired.Wanted(op.Instance)
}

// recordReadiness follows an operation that has had its effect.
func (t *transition) recordReadiness(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if _, isUnready := op.Lack(); isUnready {
		t.recordSetback(op, false)
		return
	}
	if ok && op.hasStep(StepSuperseded) {
		t.setSetback(in, Setback{Why: "its rebuild was superseded", Action: CheckReady, Away: true})
		return
	}
	if !ok || in.Setback == nil {
		return
	}
	s := *in.Setback
	s.SerialMark = cmp.Or(op.SerialMark(), s.SerialMark)
	switch {
	case op.WatchesGuest() && (op.Action == RebuildOrRestore || op.Action == Resize || !s.Reverted):
		s.Away, s.Halts = false, 0 // It serves with the edit.
	case op.WatchesGuest(), op.Action == Stop && op.Reason.Code != ReasonRoll && op.Kind != ForRestart:
		s.Away = false
	case op.Action == Revert, op.IsRestore():
		s.Reverted = true
	}
	t.setSetback(in, s)
}

// ReasonRoll is the code of the reason of what a roll does to guests.
const ReasonRoll = "roll"

// recordSetback notes that an operation's guest didn't get ready, if that is so.
func (t *transition) recordSetback(op *Operation, isReverted bool) {
	lack, isUnready := op.Lack()
	in, ok := t.Instances.Get(string(op.Instance))
	if !isUnready || !ok || t.Level < levelRealSize {
		return
	}
	s := Setback{Action: op.Action, Reverted: isReverted}
	if in.Setback != nil && op.Wanted == 0 { // An earlier halt stays.
		s = *in.Setback
	}
	if op.Wanted != 0 && op.Wanted == t.Desired.Wanted(op.Instance) {
		s.Halts = t.Desired.wantedWithCheck(op.Instance)
	}
	s.Why, s.SerialMark = lack, t.SerialMarkFor(op)
	s.Away = !op.hasStep(StepReadyAgain) && (!isReverted || t.Desired.WatchOf(op.Instance).Ready != nil)
	t.setSetback(in, s)
}

// recordUnchecked notes that a guest counts as away, if op is the readiness check of a boot that has happened.
func (t *transition) recordUnchecked(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if op.Action != CheckReady || !ok || in.Stopped || in.Setback.IsAway() || t.checkDependencies(op) != nil {
		return
	}
	s := Setback{Action: CheckReady}
	if in.Setback != nil {
		s = *in.Setback
	}
	s.Why, s.Away, s.SerialMark = "its readiness check was cancelled", true, t.SerialMarkFor(op)
	t.setSetback(in, s)
}

// dropPastSetbacks follows a new spec: an edit ends a halt, and a guest without a watch is never away.
func (t *transition) dropPastSetbacks() {
	for _, in := range t.Instances.All() {
		if in.Setback == nil {
			continue
		}
		s := *in.Setback
		if s.Halts != t.Desired.wantedWithCheck(in.Address) {
			s.Halts = 0
		}
		s.Away = s.Away && t.Desired.WatchOf(in.Address).IsSet()
		t.setSetback(in, s)
	}
}

func (t *transition) setSetback(old *Instance, s Setback) {
	if old.Setback != nil && *old.Setback == s {
		return
	}
	in := *old
	in.Setback = nil
	if s.Away || s.Halts != 0 {
		in.Setback = &s
	}
	t.setInstance(&in)
}

// CheckAddress returns where the network check of a ready block connects, or else why it may not. That is only ever an
// address that the record has assigned to the guest.
func (st State) CheckAddress(in *Instance, ready *spec.Ready) (to netip.AddrPort, lack string) {
	if tenant := in.Address.Tenant(); tenant != "" && !st.QuotaOf(tenant).Allows(spec.QuotaNetworkChecks) {
		return to, "its stack's quota lacks network_checks = true"
	}
	for _, nic := range in.NICs {
		ip, err := netip.ParseAddr(cmp.Or(nic.IP, nic.IPv6))
		switch {
		case err != nil, ready.NIC != "" && ready.NIC != nic.Name:
		case !spec.MayBeGuest(ip):
			return to, fmt.Sprintf("its address %s is a loopback or link-local one, to which no check connects", ip)
		default:
			return netip.AddrPortFrom(ip, uint16(ready.TCPPort())), ""
		}
	}
	return to, "novaplan has assigned it no address to connect to"
}
