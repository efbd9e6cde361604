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
	if t.Level < LevelFailover || t.previousSpec == nil {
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
	old, ok := t.Instances.Get(string(op.Instance))
	isOlder := op.Kind == FromBackup || op.Kind == RestoreElsewhere || op.Action == Revert || op.Reverts
	isNew := op.Action == Rebuild || op.Kind == RebuildElsewhere && ok && !old.IsVolumeBacked()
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
	return st.Level >= LevelFailover && want != nil && in.FirstBoot != nil &&
		in.FirstBoot.Key != st.Desired.keyFingerprint(want.Keypair)
}
