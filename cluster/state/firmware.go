package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Firmware is a sealed copy of a guest's firmware state: its UEFI variables and the state of its TPM. Both are files of
// its host, also if its disks are shared.
type Firmware struct {
	UUID string      `json:"uuid"` // of the guest
	Use  FirmwareUse `json:"use,omitempty"`
	Name string      `json:"name,omitempty"` // distinguishes the copies of one use

	Host    spec.Address `json:"host,omitempty"`    // where it was read
	Machine string       `json:"machine,omitempty"` // the UUID of that host, which may be renamed
	At      time.Time    `json:"at,omitzero"`       // when it was last read

	Path       string       `json:"path,omitempty"`     // of the variables; "" without UEFI
	Modified   int64        `json:"modified,omitempty"` // their mtime, which spares the next download
	Variables  FirmwarePart `json:"variables,omitzero"`
	TPMVersion string       `json:"tpm_version,omitempty"` // "" without a TPM
	TPM        FirmwarePart `json:"tpm,omitzero"`

	Failed    bool   `json:"failed,omitempty"`    // the host had a part that couldn't be copied
	Final     bool   `json:"final,omitempty"`     // it was read for the removal of the domain
	Newer     bool   `json:"newer,omitempty"`     // it was set aside, and the guest went on from an older state
	Operation string `json:"operation,omitempty"` // that made a copy other than the current one
	Index     uint64 `json:"index,omitempty"`     // of the entry that stored it
}

// FirmwarePart is one compressed file of a Firmware.
type FirmwarePart struct {
	Content spec.Secret `json:"content,omitzero"`
	// LastSeen is set if later reads have found the file missing, blank or torn.
	LastSeen time.Time `json:"last_seen,omitzero"`
}

// IsSaved reports whether the part has content.
func (p FirmwarePart) IsSaved() bool { return len(p.Content.Sealed) > 0 }

// FirmwareUse says what a copy is kept for.
type FirmwareUse string

// The uses of copies.
const (
	FirmwareCurrent    FirmwareUse = ""
	FirmwareOfSnapshot FirmwareUse = "snapshot" // named after the snapshot's first file
	FirmwareReplaced   FirmwareUse = "replaced" // goes with the disks that the operation of this name has replaced
	FirmwareAside      FirmwareUse = "aside"    // would have been lost; a reboot can ask for it by name
	// FirmwareLeft marks a dead host that may have a newer state than its guest took along. Its parts have only HMACs.
	FirmwareLeft FirmwareUse = "left"
)

const (
	// MaxFirmwarePart limits a compressed part, so that a copy fits into one entry of the log.
	MaxFirmwarePart  = 224 << 10
	maxFirmwareAside = 8 // for one guest
)

func firmwareKey(uuid string, use FirmwareUse, name string) string {
	return uuid + "/" + string(use) + "/" + name
}

// Key returns the copy's key in State.Firmware.
func (f *Firmware) Key() string { return firmwareKey(f.UUID, f.Use, f.Name) }

// As returns the copy for another use.
func (f Firmware) As(use FirmwareUse, name string) *Firmware {
	f.Use, f.Name = use, name
	return &f
}

// HasContent reports whether any part is saved. f may be nil.
func (f *Firmware) HasContent() bool { return f != nil && (f.Variables.IsSaved() || f.TPM.IsSaved()) }

// IsFinal reports whether the copy is all that a shelved or terminated guest had. f may be nil.
func (f *Firmware) IsFinal() bool { return f != nil && f.Final && !f.Failed }

// AsOf returns the last time at which the host is known to have had the oldest part.
func (f *Firmware) AsOf() time.Time {
	return slices.MinFunc([]time.Time{cmp.Or(f.Variables.LastSeen, f.At), cmp.Or(f.TPM.LastSeen, f.At)},
		time.Time.Compare)
}

// Noun names the parts that the guest has.
func (f *Firmware) Noun() string { return FirmwareNoun(f.Path != "", f.TPMVersion != "") }

// FirmwareNoun names parts of the firmware state, or returns "" for none.
func FirmwareNoun(variables, tpm bool) string {
	switch {
	case variables && tpm:
		return "UEFI variables and TPM state"
	case variables:
		return "UEFI variables"
	case tpm:
		return "TPM state"
	}
	return ""
}

// IsNews reports whether users are still told of a Newer copy.
func (f *Firmware) IsNews(now time.Time) bool { return f.Newer && now.Sub(f.At) < 7*24*time.Hour }

// UsesUEFI reports whether a guest is known to have UEFI variables.
func (st State) UsesUEFI(in *Instance) bool {
	if f := st.FirmwareOf(in.UUID); f != nil && f.Path != "" {
		return true
	}
	var image *spec.Image
	if s, ok := st.Snapshots.Get(string(in.Image)); ok {
		image = s.Image()
	} else if st.Desired != nil {
		image = st.Desired.Index.Images[in.Image]
	}
	return in.Found == nil && (in.Arch == "aarch64" || asksForUEFI(in.PropertiesWith(image)))
}

func asksForUEFI(properties map[string]string) bool {
	return strings.EqualFold(properties["hw_firmware_type"], "uefi")
}

// FirmwareOf returns a guest's current copy, or nil.
func (st State) FirmwareOf(uuid string) *Firmware { return st.KeptFirmware(uuid, FirmwareCurrent, "") }

// KeptFirmware returns one copy of a guest, or nil.
func (st State) KeptFirmware(uuid string, use FirmwareUse, name string) *Firmware {
	if st.Firmware.Len() == 0 {
		return nil
	}
	f, _ := st.Firmware.Get(firmwareKey(uuid, use, name))
	return f
}

// AllFirmware returns a guest's copies of one use.
func (st State) AllFirmware(uuid string, use FirmwareUse) (all []*Firmware) {
	for _, f := range st.Firmware.Prefix(firmwareKey(uuid, use, "")) {
		all = append(all, f)
	}
	return all
}

// FirmwareFrom is AllFirmware for the copies of one host.
func (st State) FirmwareFrom(uuid string, use FirmwareUse, host spec.Address) []*Firmware {
	return slices.DeleteFunc(st.AllFirmware(uuid, use), func(f *Firmware) bool { return st.HostOfFirmware(f) != host })
}

// HostOfFirmware returns the present address of a copy's host, or "" if that has left the record.
func (st State) HostOfFirmware(f *Firmware) spec.Address {
	if _, known := st.Hosts.Get(string(f.Host)); known {
		return f.Host
	}
	for _, h := range st.Hosts.All() {
		if f.Machine != "" && h.Inventory.UUID == f.Machine {
			return h.Address
		}
	}
	return ""
}

// FirmwareIn returns the copy that belongs to the snapshot of a whole guest, or nil. s may be nil.
func (st State) FirmwareIn(s *DiskSnapshot) *Firmware {
	if s == nil || len(s.Parts) == 0 {
		return nil
	}
	if s.Trash != "" { // The state that a dead host had is unknown, and the guest has gone on with the last saved one.
		return cmp.Or(st.KeptFirmware(s.UUID, FirmwareReplaced, s.Trash), st.FirmwareOf(s.UUID))
	}
	return st.KeptFirmware(s.UUID, FirmwareOfSnapshot, s.Parts[0].Key())
}

// RevertedFirmware returns the copy that goes with the boot disk which a revert brings back, or nil.
func (st State) RevertedFirmware(op *Operation) *Firmware {
	for _, id := range op.RevertedTrash() {
		if trash, ok := st.Trash.Get(id); ok && slices.ContainsFunc(trash.Disks, isBootDisk) {
			return st.KeptFirmware(trash.UUID, FirmwareReplaced, trash.Operation)
		}
	}
	return nil
}

func isBootDisk(d Disk) bool { return d.Role == "root" || d.Volume.Boot }

// RestoresFirmware reports whether a restore brings back the boot disk, which the firmware state goes with.
func (o *Operation) RestoresFirmware(in *Instance) bool {
	if s := o.SourceSnapshot(); o.Backup == nil || s != nil && (!s.AllDisks || s.LacksSystem()) {
		return false
	}
	chosen := ParseDiskChoices(o.Backup.Disk)
	return chosen == nil || slices.ContainsFunc(chosen, func(c DiskChoice) bool {
		into := cmp.Or(c.To, c.From)
		return into == "root" || into == string(in.BootVolume().Local())
	})
}

// TPMVersion returns the version of a guest's emulated TPM if its state can be copied, and otherwise "". That of an
// xml_patch is known once its host was read.
func (st State) TPMVersion(in *Instance) string {
	switch {
	case in == nil:
		return ""
	case in.Found != nil:
		return in.Found.TPM
	case in.TPM().IsZero() && len(in.Setup.OrNone().Patch) > 0:
		if f := st.FirmwareOf(in.UUID); f != nil {
			return f.TPMVersion
		}
	}
	return in.TPM().Version
}

// HasUnusedTPM reports whether a guest is off, and its host was seen to have no state of its TPM. The guest may have
// run all the same if an operation has failed since, because nothing else looks at it meanwhile.
func (st State) HasUnusedTPM(in *Instance) bool {
	f := st.FirmwareOf(in.UUID)
	if !in.Stopped || f == nil || f.Failed || f.TPMVersion == "" || f.TPM.IsSaved() || f.Host != in.Host {
		return false
	}
	for _, op := range st.Operations.All() {
		isBroken := op.Phase == Failed || op.Phase == Revoked && !op.Started.IsZero()
		if op.Instance == in.Address && !op.Kind.FromDead() && isBroken && !op.Ended.Before(f.At) {
			return false
		}
	}
	return true
}

// HasUnsavedTPM reports whether a guest may have a TPM state of which the record has no copy.
func (st State) HasUnsavedTPM(in *Instance) bool {
	if st.TPMVersion(in) == "" {
		return false
	}
	f := st.FirmwareOf(in.UUID)
	return (f == nil || !f.TPM.IsSaved()) && !st.HasUnusedTPM(in)
}

// FirmwareBackup returns the first of a guest's backups from which it can get its firmware state without its host, or
// nil.
func (st State) FirmwareBackup(in *Instance, newestFirst []*Backup) *Backup {
	version := st.TPMVersion(in)
	for _, b := range newestFirst {
		if b.UUID == in.UUID && b.Instance.Tenant() == in.Address.Tenant() &&
			b.Damage == "" && b.Guest.Properties[spec.PropertyTPMVersion] == version &&
			(version != "" || asksForUEFI(b.Guest.Properties) || in.Arch == "aarch64") &&
			(!b.Store.InPool() || b.Store.Pool.Shared ||
				b.Store.Host != in.Host && st.HostMode(b.Store.Host) != spec.ModeFenced) {
			return b
		}
	}
	return nil
}

// FirmwareSecrets yields the sealed parts of all copies.
func (st State) FirmwareSecrets() iter.Seq[spec.Secret] {
	return func(yield func(spec.Secret) bool) {
		for _, f := range st.Firmware.All() {
			if f.Variables.IsSaved() && !yield(f.Variables.Content) || f.TPM.IsSaved() && !yield(f.TPM.Content) {
				return
			}
		}
	}
}
