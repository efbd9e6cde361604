package wire

// Facts repeat for programs what the details of a change say to people.
type Facts struct {
	Flavor      string `json:"flavor,omitempty" doc:"the name of a new instance's flavor"`
	Undeletable bool   `json:"undeletable,omitempty" doc:"the trash has an earlier object of this address"`
	Snapshot    bool   `json:"snapshot,omitempty" doc:"a scheduled backup is a snapshot in the instance's own pool"`
	Migration   bool   `json:"migration,omitempty" doc:"a confirmation is that of a migration, and not of a resize"`
	Fills       bool   `json:"fills,omitempty" doc:"a restore replaces only empty disks, which were made for it"`
	Reverts     string `json:"reverts,omitempty" doc:"what is undone: rebuild, restore, resolve or last revert"`

	AddressDetails []string `json:"address_details,omitempty" doc:"the details that name a new instance's IP addresses"`
	TrashPromise   string   `json:"trash_promise,omitempty" doc:"the details' words on how long the trash keeps it"`
}

// KnownFacts returns the facts of a change, which are zero if it has none.
func (c *Change) KnownFacts() Facts {
	if c.Facts == nil {
		return Facts{}
	}
	return *c.Facts
}

// IsAboutCluster reports whether the message says that the cluster with an ID owns a host or a guest.
func (m *Message) IsAboutCluster(id string) bool { return id != "" && m.Cluster == id }

// WasCancelledByHand reports whether the operation was cancelled on purpose, and has ended without being done.
func (o *Operation) WasCancelledByHand() bool { return o.ByHand }
