package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// DeliveredKey identifies the public key that a guest's agent has given to a user. It is immutable.
type DeliveredKey struct {
	User string      `json:"user"`          // "" if only a config drive has given keys so far
	Key  Fingerprint `json:"key,omitempty"` // zero if the user is to have none of ours
	// Unsure is set after a delivery that has failed, and after the root disk was replaced by an older one.
	Unsure bool `json:"unsure,omitempty"`
	// Former lists the latest earlier keys and users, which a backup may bring back.
	Former      []Fingerprint `json:"former,omitempty"`
	FormerUsers []string      `json:"former_users,omitempty"`
}

// maxFormerKeys limits DeliveredKey.Former and FormerUsers, which are stored in the domain's stamp too.
const maxFormerKeys = 16

// WantedKey returns the key that a block has its guest's agent deliver, or nil if it asks for no delivery.
func (d *Desired) WantedKey(want *spec.Instance) *DeliveredKey {
	if want == nil || want.KeypairUser == "" || want.Ignores("keypair") {
		return nil
	}
	return &DeliveredKey{User: want.KeypairUser, Key: d.keyFingerprint(want.Keypair)}
}

// HasKey reports whether a guest is known to have been given a key, and none of its earlier ones.
func (in *Instance) HasKey(k *DeliveredKey) bool {
	if had := in.DeliveredKey; had != nil {
		return !had.Unsure && had.User == k.User && had.Key == k.Key
	}
	return in.bootKey() == k.Key
}

// bootKey returns the key on the config drive of the guest's first boot, or zero if it had none or that is unknown.
func (in *Instance) bootKey() Fingerprint {
	if in.FirstBoot == nil || !slices.ContainsFunc(in.Disks, func(d Disk) bool { return d.Role == "config" }) {
		return 0
	}
	return in.FirstBoot.Key
}

// WithKey returns what to record once a guest has been given k. Its Former keys are the ones to remove.
func (in *Instance) WithKey(k *DeliveredKey) *DeliveredKey {
	next := DeliveredKey{User: k.User, Key: k.Key}
	if had := in.DeliveredKey; had != nil {
		next.Former = append(slices.Clone(had.Former), had.Key)
		next.FormerUsers = append(slices.Clone(had.FormerUsers), had.User)
	}
	next.Former = latestOthers(append(next.Former, in.bootKey()), 0, k.Key)
	next.FormerUsers = latestOthers(next.FormerUsers, "", k.User)
	return &next
}

// latestOthers returns the last distinct values of a list that are none of but.
func latestOthers[T comparable](all []T, but ...T) (others []T) {
	for i, v := range all {
		if !slices.Contains(but, v) && !slices.Contains(all[i+1:], v) {
			others = append(others, v)
		}
	}
	return others[max(0, len(others)-maxFormerKeys):]
}

// recordKey follows a DeliverKey. One that has failed may have added its key all the same.
func (t *transition) recordKey(op *Operation, end Phase) {
	if old, ok := t.Instances.Get(string(op.Instance)); ok && op.Key != nil && (end == Done || op.hasStep(StepKeyRead)) {
		in := *old
		in.DeliveredKey = old.WithKey(op.Key)
		in.DeliveredKey.Unsure = end != Done
		t.setInstance(&in)
	}
}

// StepKeyRead is committed once a guest's agent has answered, before any key is changed.
const StepKeyRead = "agent"

// withBootKey returns what to record of a guest's keys when it gets a new root disk, whose first boot has a key. A
// backup may bring the former one back.
func (in *Instance) withBootKey(key Fingerprint) *DeliveredKey {
	if in.bootKey() == 0 || in.bootKey() == key {
		return in.DeliveredKey
	}
	return in.WithKey(&DeliveredKey{Key: key})
}

// noteKeypairUsers doubts the keys of the guests whose blocks have just got a keypair_user. That need not be the user
// who got the key at the first boot.
func (t *transition) noteKeypairUsers() {
	if t.Level < levelFailover || t.previousSpec == nil {
		return
	}
	for i := range t.Desired.Spec.Instances {
		want := &t.Desired.Spec.Instances[i]
		if was := t.previousSpec.Index.Instances[want.Address]; want.KeypairUser == "" || was == nil || was.KeypairUser != "" {
			continue
		}
		if old, ok := t.Instances.Get(string(want.Address)); ok && old.DeliveredKey == nil {
			in := *old
			in.DeliveredKey = &DeliveredKey{Key: old.bootKey(), Unsure: true}
			t.setInstance(&in)
		}
	}
}

// doubtKey follows an operation that may have given an instance another root disk.
func (t *transition) doubtKey(op *Operation) {
	t.inheritKeys(op)
	old, ok := t.Instances.Get(string(op.Instance))
	isOlder := op.IsRestore() || op.Action == Revert || op.Reverts
	isNew := op.Action == RebuildOrRestore || op.Kind == RebuildElsewhere && ok && !old.IsVolumeBacked()
	if !ok || old.DeliveredKey == nil || !isOlder && !isNew {
		return
	}
	in, key := *old, *old.DeliveredKey
	key.Unsure, in.DeliveredKey = true, &key
	t.setInstance(&in)
}

// A rescue commits these before and after it writes an edited key to the config drive.
const (
	StepRewriting = "rewriting the config drive"
	StepRewritten = "key"
)

// HasEditedKey reports whether a guest's config drive may have another key than its block.
func (st State) HasEditedKey(in *Instance, want *spec.Instance) bool {
	return want != nil && in.FirstBoot != nil &&
		in.FirstBoot.Key != st.Desired.keyFingerprint(want.Keypair)
}

// KeysOf returns what a copy of a guest's disks remembers of the keys that novaplan has given it. It returns nil if
// those are unknown.
func (st State) KeysOf(in *Instance) *DeliveredKey {
	switch had := in.DeliveredKey; {
	case st.Level < levelDefaults:
		return nil
	case had != nil:
		keys := in.WithKey(had)
		keys.Unsure = had.Unsure
		return keys
	case in.FirstBoot != nil, in.Found != nil:
		return &DeliveredKey{Key: in.bootKey()}
	}
	if want := st.Desired.Index.Instances[in.Address]; want != nil { // See noteFirstEdits.
		return &DeliveredKey{Key: st.Desired.keyFingerprint(want.Keypair), Unsure: true}
	}
	return nil
}

// IsOnly reports whether a guest with these keys has the wanted one, and none of its earlier ones.
func (k *DeliveredKey) IsOnly(wanted *DeliveredKey) bool {
	return !k.Unsure && k.Key == wanted.Key && (k.User == "" || k.User == wanted.User)
}

// RestoredKeys returns the keys of the system that an operation puts back into an instance from a backup or a snapshot.
// They are nil if they are unknown, and isRestored is false if the operation restores no system.
func (st State) RestoredKeys(in *Instance, op *Operation) (keys *DeliveredKey, isRestored bool) {
	b := st.SourceOf(op.Backup)
	if b == nil || !op.IsRestore() {
		return nil, false
	}
	if op.Action != Create {
		replaced, _ := b.Replacements(in, op.Backup.Disk) // After an error, the restore fails.
		if !slices.ContainsFunc(replaced, func(r Replacement) bool {
			return r.To.Name == "root" || r.To.Volume.Boot || r.To.Index == 0 && in.Found != nil
		}) {
			return nil, false
		}
	}
	if from, ok := st.Instances.Get(string(b.Instance)); ok && b.Guest.Keys == nil && from.DeliveredKey != nil {
		keys = from.WithKey(&DeliveredKey{}) // An older backup may have any key that its guest has had.
		keys.Unsure = true
		return keys, true
	}
	return b.Guest.Keys, true
}

// WithOlderKeys returns what to record of a guest whose disk has come from a copy with some keys.
func (in *Instance) WithOlderKeys(keys *DeliveredKey) *DeliveredKey {
	var next DeliveredKey
	if in.DeliveredKey != nil {
		next = *in.DeliveredKey
	}
	next.Unsure = true
	next.Former = latestOthers(slices.Concat(next.Former, keys.Former, []Fingerprint{keys.Key}), 0, next.Key)
	next.FormerUsers = latestOthers(slices.Concat(next.FormerUsers, keys.FormerUsers, []string{keys.User}), "", next.User)
	return &next
}

// inheritKeys follows an operation that may have given an instance the system of a backup or a snapshot.
func (t *transition) inheritKeys(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok || t.Level < levelDefaults {
		return
	}
	keys, isRestored := t.RestoredKeys(old, op)
	if !isRestored && (op.Action == Create && !op.Kind.Returns() || op.IsRebuild()) {
		keys = t.replacedKeysIn(old.Image)
	}
	if keys != nil && (keys.Key != 0 || len(keys.Former) > 0) && !old.isKnownToHave(keys) {
		in := *old
		in.DeliveredKey = old.WithOlderKeys(keys)
		t.setInstance(&in)
	}
}

// isKnownToHave reports whether a copy has only the key of the guest's first boot, which was never replaced.
func (in *Instance) isKnownToHave(keys *DeliveredKey) bool {
	return in.DeliveredKey == nil && keys.User == "" && len(keys.Former) == 0 && keys.Key == in.bootKey()
}

// replacedKeysIn returns the keys in a snapshot if its guest has had them replaced since, and otherwise nil.
func (st State) replacedKeysIn(snapshot spec.Address) *DeliveredKey {
	s, ok := st.Snapshots.Get(string(snapshot))
	if !ok || s.Guest == nil || s.Guest.Keys == nil {
		return nil
	}
	in, ok := st.Instances.Get(string(s.Instance))
	if !ok || in.DeliveredKey == nil || !slices.Contains(in.DeliveredKey.Former, s.Guest.Keys.Key) {
		return nil
	}
	return s.Guest.Keys
}

// KeyProblem explains why nobody can log in with the keypair of a block, or returns "".
func (d *Desired) KeyProblem(want *spec.Instance) string {
	k := d.Index.Keypairs[want.Keypair]
	switch {
	case k == nil:
		return ""
	case k.Certificate() != nil:
		return "It is an X.509 certificate, which sshd doesn't read."
	}
	return spec.PublicKeyProblem(k.PublicKey)
}

// WouldLockOut reports whether a guest's config drive, if it were written anew, would lose a key for an unusable one.
func (d *Desired) WouldLockOut(in *Instance, want *spec.Instance) bool {
	hasKeys := func(disk Disk) bool { return disk.Role == "config" && disk.Layout != spec.Ignition }
	if want == nil || !slices.ContainsFunc(in.Disks, hasKeys) || d.KeyProblem(want) == "" {
		return false
	}
	key := &DeliveredKey{Key: d.keyFingerprint(want.Keypair)}
	isForWinRM := want.KeypairUser == "" && d.Index.Keypairs[want.Keypair].Certificate() != nil
	return !isForWinRM && key.Key != in.bootKey() && len(in.WithKey(key).Former) > 0
}
