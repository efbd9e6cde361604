package state

import "github.com/novaplan/novaplan/spec"

// Recovery marks the rebuild or restore of a guest whose domain or disks are missing from a host that answers.
type Recovery struct {
	// Blank holds the paths of the data disks that are created empty if their files are still missing.
	Blank []string `json:"blank,omitempty"`
	// Pools holds the new pool of each disk that leaves a lost one, by the disk's recorded path.
	Pools map[string]Pool `json:"pools,omitempty"`
	// Pool is the instance's new pool, if all its own disks leave.
	Pool Pool `json:"pool,omitzero"`
}

// FormerURI returns the URI at which a host answered last if its block has another one now, and otherwise "".
func (st State) FormerURI(block *spec.Host) string {
	h, ok := st.Hosts.Get(string(block.Address))
	if !ok || h.AnsweredAt == spec.WithoutLogins(block.URI) {
		return ""
	}
	return h.AnsweredAt
}

// IsOtherMachine reports whether an inventory is of another machine than the recorded one.
func (h *Host) IsOtherMachine(seen Inventory) bool {
	return h.Inventory.UUID != "" && seen.UUID != "" && h.Inventory.UUID != seen.UUID
}

// IsRetired reports whether a host has left the spec, and was released or declared off for good.
func (st State) IsRetired(host spec.Address) bool {
	h, known := st.Hosts.Get(string(host))
	return st.Desired != nil && st.Desired.host(host) == nil && (known && h.Gone || !known && !st.Incomplete)
}

// writeOff ends an instance or volume that has left the spec together with its retired host, where no operation can
// run. Its files go to the trash.
func (t *transition) writeOff(address spec.Address) {
	if t.Level < levelRealSize || t.Busy(address) != nil {
		return
	}
	if in, ok := t.Instances.Get(string(address)); ok && t.IsRetired(in.Host) && in.Phase != Frozen &&
		t.Desired.Index.Instances[address] == nil {
		t.recordTermination(&Operation{ID: "lost", Action: Terminate, Instance: address})
	} else if v, ok := t.Volumes.Get(string(address)); ok && t.IsRetired(v.Host) && v.Instance == "" &&
		t.Desired.Index.Volumes[address] == nil {
		t.recordVolumeChange(&Operation{Action: DeleteVolume, Volume: v})
	} else {
		return
	}
	t.addEvent(Event{Kind: "trash", Address: address, Message: "given up with its host, which is off for good"})
	t.pruneHosts()
}
