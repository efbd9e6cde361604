package state

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// FirstBoot identifies the user data and the key that a guest was given for its first boot. A guest reads neither
// again, even if its config drive is rewritten, so they belong to its root disk.
type FirstBoot struct {
	UserData Fingerprint `json:"user_data,omitempty"` // of its HMAC, so that it allows no guesses at the text
	Key      Fingerprint `json:"key,omitempty"`       // of the public key without its comment
	// TakenBack is the UserData that a revert has left. The instance is rebuilt with it only on request.
	TakenBack Fingerprint `json:"taken_back,omitempty"`
	Rebuilt   time.Time   `json:"rebuilt,omitzero"` // older backups have another root disk
}

// Fingerprint is a short hash. Zero stands for no data.
type Fingerprint uint64

// FingerprintOf returns the fingerprint of data.
func FingerprintOf(data []byte) Fingerprint {
	if len(data) == 0 {
		return 0
	}
	sum := sha256.Sum256(data)
	return Fingerprint(binary.BigEndian.Uint64(sum[:]) >> 1)
}

func (d *Desired) keyFingerprint(keypair spec.Address) Fingerprint {
	if k := d.Index.Keypairs[keypair]; k != nil {
		return FingerprintOf([]byte(k.Key()))
	}
	return 0
}

// FirstBootFrom returns what to record for a guest that is built from its block in d. It returns nil below
// levelRealSize, and for the servers of API clients, who can change neither without a rebuild.
func (st State) FirstBootFrom(d *Desired, a spec.Address) *FirstBoot {
	want := d.Index.Instances[a]
	if _, isObject := st.Objects.Get(string(a)); st.Level < levelRealSize || want == nil || isObject {
		return nil
	}
	return &FirstBoot{UserData: FingerprintOf(want.UserData.HMAC), Key: d.keyFingerprint(want.Keypair)}
}

// OutdatedFinder compares guests with their blocks in the applied spec. It remembers the results for keys and images,
// which many guests share, so only one goroutine may use it.
type OutdatedFinder struct {
	st     State
	keys   map[spec.Address]Fingerprint
	images map[imagePair]ImageMatch
}

// NewOutdatedFinder returns a finder for this version of the record.
func (st State) NewOutdatedFinder() *OutdatedFinder {
	return &OutdatedFinder{st, map[spec.Address]Fingerprint{}, map[imagePair]ImageMatch{}}
}

// Attributes returns those of "user_data", "keypair" and "image" in which a guest is known to differ from its block,
// regardless of ignore_changes.
func (f *OutdatedFinder) Attributes(in *Instance, want *spec.Instance) []string {
	names := f.BootData(in, want)
	image := f.st.Desired.Index.Images[want.Image]
	if image == nil || in.Image == "" || in.Found != nil || in.IsVolumeBacked() {
		return names
	}
	pair := imagePair{in.imageRef(), image}
	match, known := f.images[pair]
	if !known {
		match = f.st.Compare(in, image)
		f.images[pair] = match
	}
	if match == OtherImage || match == NewerImage {
		names = append(names, "image")
	}
	return names
}

// BootData is Attributes without the image.
func (f *OutdatedFinder) BootData(in *Instance, want *spec.Instance) (names []string) {
	if in.FirstBoot == nil {
		return nil
	}
	if in.FirstBoot.UserData != FingerprintOf(want.UserData.HMAC) {
		names = append(names, "user_data")
	}
	key, known := f.keys[want.Keypair]
	if !known {
		key = f.st.Desired.keyFingerprint(want.Keypair)
		f.keys[want.Keypair] = key
	}
	has := in.FirstBoot.Key
	if in.DeliveredKey != nil && !in.DeliveredKey.Unsure {
		has = in.DeliveredKey.Key
	}
	if has != key {
		names = append(names, "keypair")
	}
	return names
}

// recordFirstBoot follows an operation that has given an instance another root disk. found is the instance as the
// operation reports it, or nil.
func (t *transition) recordFirstBoot(op *Operation, found *Instance) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok || found == nil || t.Level < levelRealSize {
		return
	}
	boot := old.FirstBoot
	switch {
	case op.IsRestore():
		if boot != nil && t.restoredTime(op).Before(boot.Rebuilt) {
			boot = nil
		}
	case op.IsRebuild(), op.Kind == RebuildElsewhere && !old.IsVolumeBacked():
		if boot = found.FirstBoot; boot != nil {
			boot = &FirstBoot{UserData: boot.UserData, Key: boot.Key, Rebuilt: op.Started}
		}
		if boot != nil && t.Level >= levelFailover {
			old = new(*old)
			old.DeliveredKey = old.withBootKey(boot.Key)
		}
	case op.Action == Create && !op.Kind.Returns(), op.Kind == Rebuilt:
		left := boot
		if boot = found.FirstBoot; op.Kind == Rebuilt && left != nil && boot != nil && left.UserData != boot.UserData {
			boot = &FirstBoot{UserData: boot.UserData, Key: boot.Key, TakenBack: left.UserData, Rebuilt: boot.Rebuilt}
		}
	}
	if boot != old.FirstBoot {
		t.setFirstBoot(old, boot)
	}
}

func (t *transition) setFirstBoot(old *Instance, boot *FirstBoot) {
	if boot != nil && old.FirstBoot != nil && *boot == *old.FirstBoot {
		return
	}
	in := *old
	in.FirstBoot = boot
	t.setInstance(&in)
}

// restoredTime returns when the backup, snapshot or replica of a restore was taken, or zero if that is unknown.
func (t *transition) restoredTime(op *Operation) time.Time {
	if op.OntoReplica {
		return op.DataAt
	}
	if b := t.SourceOf(op.Backup); b != nil {
		return b.At
	}
	return time.Time{}
}

// editFirstBoots replaces the FirstBoot of a stack's instances, shelved ones included, with the result of edit.
func (t *transition) editFirstBoots(tenant string, edit func(*Instance) *FirstBoot) {
	for _, in := range t.Instances.All() {
		if boot := edit(in); boot != in.FirstBoot && in.Address.Tenant() == tenant {
			t.setFirstBoot(in, boot)
		}
	}
	for _, old := range t.Shelved.All() {
		if boot := edit(&old.Instance); boot != old.Instance.FirstBoot && old.Instance.Address.Tenant() == tenant {
			s := *old
			s.Instance.FirstBoot = boot
			t.setShelved(&s)
		}
	}
}

// noteFirstEdits begins to track the guests whose first boot is not recorded, once their user data or key is edited or
// their block leaves its address. Nothing is known of earlier edits, so such a guest is presumed to have first booted
// with the user data and key of its block in the previous spec.
func (t *transition) noteFirstEdits(tenant string) {
	if t.Level < levelRealSize || t.previousSpec == nil {
		return
	}
	before, now := t.previousSpec.Index, t.Desired.Index
	t.editFirstBoots(tenant, func(in *Instance) *FirstBoot {
		if in.FirstBoot != nil || in.Found != nil || in.Phase == Building || in.IsBlank() {
			return in.FirstBoot
		}
		was, want := before.Instances[in.Address], now.Instances[in.Address]
		if was == nil || want != nil && string(was.UserData.HMAC) == string(want.UserData.HMAC) &&
			publicKey(before, was) == publicKey(now, want) {
			return nil
		}
		boot := t.FirstBootFrom(t.previousSpec, in.Address)
		if boot != nil && want != nil && len(in.UserData) > 0 && string(in.UserData) == string(want.UserData.HMAC) {
			boot.UserData = FingerprintOf(in.UserData) // This takes an earlier edit back.
		}
		return boot
	})
}

func publicKey(index *spec.Index, in *spec.Instance) string {
	if k := index.Keypairs[in.Keypair]; k != nil {
		return k.PublicKey
	}
	return ""
}

// MaxRehashed limits Approve.Rehashed to what fits into an entry of the log.
const MaxRehashed = 15_000

// rehashFirstBoots follows a rotation of the key by which secrets are compared, so that no guest seems outdated by it.
// User data that the approval can't speak for becomes unknown.
func (t *transition) rehashFirstBoots(c *Approve) {
	if len(c.Rehashed) == 0 || t.Level < levelRealSize {
		return
	}
	renewed := make(map[Fingerprint]Fingerprint, len(c.Rehashed))
	for _, pair := range c.Rehashed {
		renewed[pair[0]] = pair[1]
	}
	rehash := func(boot *FirstBoot) *FirstBoot {
		if boot == nil || boot.UserData == 0 {
			return boot
		}
		if now, ok := renewed[boot.UserData]; ok {
			return &FirstBoot{UserData: now, Key: boot.Key, TakenBack: renewed[boot.TakenBack], Rebuilt: boot.Rebuilt}
		}
		return nil
	}
	t.editFirstBoots(c.TenantName(), func(in *Instance) *FirstBoot {
		want := t.Desired.Index.Instances[in.Address]
		if in.FirstBoot == nil || want != nil && in.FirstBoot.UserData == FingerprintOf(want.UserData.HMAC) {
			return in.FirstBoot
		}
		if boot := rehash(in.FirstBoot); boot != nil || len(c.Rehashed) >= MaxRehashed {
			return boot
		}
		return in.FirstBoot // No block has its text, so it is outdated under any key.
	})
	for id, old := range t.Trash.All() {
		if old.Was != nil && old.Instance.Tenant() == c.TenantName() {
			trash, was := *old, *old.Was
			trash.Was, was.FirstBoot = &was, rehash(was.FirstBoot)
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}
