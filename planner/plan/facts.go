package plan

// Facts repeat for programs what the Details of a change say to people, so that the details may be reworded freely.
type Facts struct {
	Flavor      string // the name of a new instance's flavor; "" if its block gives the size itself
	Undeletable bool   // the trash has an earlier object of this address, which undelete would bring back instead
	Snapshot    bool   // a scheduled backup is a snapshot in the instance's own pool
	Migration   bool   // a confirmation is that of a migration, and not of a resize
	Fills       bool   `json:",omitempty"` // a restore replaces only empty disks, which were made for it
	Reverts     string // what a revert-rebuild undoes: "rebuild", "restore", "resolve" or "last revert"

	// These quote the details, for a client that leaves something out or replaces it.
	AddressDetails []string // the details that name the IP addresses of a new instance
	TrashPromise   string   // the words that say how long the trash keeps what is deleted
}
