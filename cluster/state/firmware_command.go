package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// NoteFirmware changes the copies of guests' firmware state.
type NoteFirmware struct {
	// Operation and Epoch are set if an operation sends the command.
	Operation string `json:"operation,omitempty"`
	Epoch     uint64 `json:"epoch,omitempty"`
	// Put is stored. Outside an operation, a current copy is ignored unless its Index is that of the one that it
	// replaces, and Instance still has its host and Generation: something newer may have happened since the read.
	Put        *Firmware    `json:"put,omitempty"`
	Instance   spec.Address `json:"instance,omitempty"`
	Generation uint64       `json:"generation,omitempty"`
	Message    string       `json:"message,omitempty"` // for the history of Instance
	// Unchanged are the UUIDs of the guests whose current copies still held at At.
	Unchanged []string  `json:"unchanged,omitempty"`
	At        time.Time `json:"at,omitzero"`
	Drop      string    `json:"drop,omitempty"`  // the key of a copy
	Prune     bool      `json:"prune,omitempty"` // drops UnusedFirmware
}

// HasSettledFirmware reports whether no operation may be moving or replacing the firmware state of a guest.
func (st State) HasSettledFirmware(in *Instance) bool {
	op := st.Busy(in.Address)
	return in.Phase == Active &&
		(op == nil || op.Phase == Pending || op.Action == SnapshotOrBackup || op.Action == MoveDisks)
}

func (t *transition) noteFirmware(c *NoteFirmware) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	if op, ok := t.Operations.Get(c.Operation); c.Operation != "" && (!ok || op.Phase.Final() || op.Epoch != c.Epoch) {
		return refuse(WrongEpoch, "operation %s doesn't run in epoch %d", c.Operation, c.Epoch)
	}
	if c.Put != nil && !t.isOutdatedFirmware(c) {
		t.putFirmware(*c.Put)
	}
	if c.Message != "" {
		t.addEvent(Event{Kind: "firmware", Address: c.Instance, Message: c.Message})
	}
	for _, uuid := range c.Unchanged {
		if old := t.FirmwareOf(uuid); old != nil && c.At.After(old.At) {
			f := *old
			f.At = c.At
			t.Firmware = t.Firmware.With(f.Key(), &f)
		}
	}
	t.Firmware = t.Firmware.Without(c.Drop)
	if c.Prune {
		for _, key := range t.UnusedFirmware() {
			t.pruneFirmware(key)
		}
	}
	return nil
}

// The steps that are committed before an operation writes firmware state, and once an undo has put the former one back.
const (
	StepWritingTPM       = "writing tpm"
	StepWritingVariables = "writing firmware"
	StepFirmwareBack     = "firmware back"
)

// pruneFirmware drops a copy. If a restore has replaced it and was then given up without an undo, it is set aside.
func (t *transition) pruneFirmware(key string) {
	f, ok := t.Firmware.Get(key)
	t.Firmware = t.Firmware.Without(key)
	if !ok || f.Use != FirmwareReplaced || !f.HasContent() {
		return
	}
	if op, ok := t.Operations.Get(f.Operation); ok && op.Phase != Done && op.Action.ExchangesDisks() &&
		(op.hasStep(StepWritingTPM) || op.hasStep(StepWritingVariables)) && !op.hasStep(StepFirmwareBack) {
		f = f.As(FirmwareAside, op.ID)
		f.Newer = true
		t.putFirmware(*f)
	}
}

func (t *transition) isOutdatedFirmware(c *NoteFirmware) bool {
	if c.Operation != "" || c.Put.Use != FirmwareCurrent {
		return false
	}
	old := t.FirmwareOf(c.Put.UUID)
	if c.Instance == "" { // A takeover has found it in a label.
		return old != nil && !c.Put.At.After(old.At)
	}
	in, ok := t.Instances.Get(string(c.Instance))
	return !ok || in.UUID != c.Put.UUID || in.Host != c.Put.Host || in.Generation != c.Generation ||
		!t.HasSettledFirmware(in) || old != nil && old.Index != c.Put.Index
}

// putFirmware stores a copy. If a guest then has too many set aside, the oldest goes, by preference not a Newer one.
func (t *transition) putFirmware(f Firmware) {
	others := slices.DeleteFunc(t.AllFirmware(f.UUID, FirmwareAside), func(o *Firmware) bool { return o.Name == f.Name })
	if f.Use == FirmwareAside && len(others) >= maxFirmwareAside {
		slices.SortFunc(others, func(a, b *Firmware) int { return cmp.Compare(a.Index, b.Index) })
		spare := slices.IndexFunc(others, func(o *Firmware) bool { return !o.Newer })
		t.Firmware = t.Firmware.Without(others[max(0, spare)].Key())
	}
	f.Index = t.Index
	t.Firmware = t.Firmware.With(f.Key(), &f)
}

// UnusedFirmware returns the keys of the copies whose guest, snapshot, replaced disks or dead host are gone.
func (st State) UnusedFirmware() (keys []string) {
	if st.Firmware.Len() == 0 || st.Incomplete {
		return nil
	}
	guests, held := st.firmwareUsers()
	for key, f := range st.Firmware.All() {
		used := guests[f.UUID]
		switch op, known := st.Operations.Get(f.Operation); f.Use {
		case FirmwareOfSnapshot, FirmwareReplaced:
			used = held[f] || known && !op.Phase.Final()
		case FirmwareLeft:
			used = used && st.HostOfFirmware(f) != ""
		}
		if !used {
			keys = append(keys, key)
		}
	}
	return keys
}

// firmwareUsers returns the UUIDs of the guests that exist or can come back, and the copies that go with disks.
func (st State) firmwareUsers() (guests map[string]bool, held map[*Firmware]bool) {
	guests, held = map[string]bool{}, map[*Firmware]bool{}
	for _, in := range st.Instances.All() {
		guests[in.UUID] = true
	}
	for _, s := range st.Shelved.All() {
		guests[s.Instance.UUID] = true
	}
	for _, trash := range st.Trash.All() {
		guests[trash.UUID], held[st.KeptFirmware(trash.UUID, FirmwareReplaced, trash.Operation)] = true, true
	}
	for _, s := range st.Snapshots.All() {
		held[st.FirmwareIn(s)] = true
	}
	for op := range st.Open() {
		held[st.FirmwareIn(op.SourceSnapshot())] = true
	}
	return guests, held
}

func (t *transition) resealFirmware(byHMAC map[string]spec.Secret) {
	for key, old := range t.Firmware.All() {
		variables, hasVariables := byHMAC[string(old.Variables.Content.HMAC)]
		tpm, hasTPM := byHMAC[string(old.TPM.Content.HMAC)]
		if old.Use == FirmwareLeft || !hasVariables && !hasTPM {
			continue
		}
		f := *old
		if hasVariables {
			f.Variables.Content = variables
		}
		if hasTPM {
			f.TPM.Content = tpm
		}
		t.Firmware = t.Firmware.With(key, &f)
	}
}
