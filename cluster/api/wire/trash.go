package wire

import "time"

// Wastes lists the items in the trash.
type Wastes struct {
	Trash []TrashItem `json:"trash"`
}

// TrashItem is an item in the trash: an instance's terminated or replaced disks, a snapshot, or a volume.
type TrashItem struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`    // short name, after the operation that trashed it
	Address  string    `json:"address"` // the instance, volume or snapshot that it belonged to
	Guest    string    `json:"guest,omitempty" doc:"the name of that instance, if it is known"`
	What     string    `json:"what"` // description for people
	Host     string    `json:"host"` // address of its host; any host for a shared pool
	HostName string    `json:"host_name"`
	Shared   bool      `json:"shared,omitempty"` // every host reaches it
	Files    []string  `json:"files"`
	Bytes    int64     `json:"bytes"` // actual size, or the virtual size if the host doesn't report it
	Since    time.Time `json:"since"`
	Expires  time.Time `json:"expires"`        // when it will be deleted
	Back     string    `json:"back,omitempty"` // the command that restores it
	Why      string    `json:"why,omitempty"`  // the reason why Back is empty, or what must happen before it
	Held     bool      `json:"held,omitempty" doc:"it doesn't expire, and stays until it is purged"`
}

// PurgeRequest asks to delete items in the trash at once.
type PurgeRequest struct {
	Trash     []string `json:"trash" minItems:"1" doc:"ids"`
	Confirmed string   `json:"confirmed" minLength:"1" doc:"the name typed as confirmation: the fleet, the host that has all the disks, or their address"`
	By        string   `json:"by,omitempty" doc:"the author, for requests over a local socket"`
}

// Purged is the outcome of a PurgeRequest.
type Purged struct {
	Deleted []string    `json:"deleted"` // ids
	Kept    []KeptWaste `json:"kept"`
	// Forgotten has the ids of items that ended without a deletion, because their host or pool is gone.
	Forgotten []string `json:"forgotten,omitempty"`
}

// KeptWaste is an item that a purge didn't delete, with the reason.
type KeptWaste struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Why     string `json:"why"`
}
