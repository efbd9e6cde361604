package wire

import "time"

// Backup is a copy of all disks of an instance from one instant, in a pool or a folder of its own.
type Backup struct {
	ID       string        `json:"id"`
	Instance string        `json:"instance" doc:"the instance that it is of, which may be gone or of another fleet"`
	UUID     string        `json:"uuid" doc:"of that instance"`
	At       time.Time     `json:"at"`
	Where    string        `json:"where" doc:"the pool, folder or bucket, for people"`
	Parent   string        `json:"parent,omitempty" doc:"the parent of an incremental backup"`
	WhyFull  string        `json:"why_full,omitempty" doc:"why disks were copied in full, for people"`
	How      string        `json:"how" doc:"its consistency, with the same values as for a snapshot"`
	Checked  time.Time     `json:"checked,omitzero" doc:"when its files were last read"`
	Flaw     string        `json:"flaw,omitempty" doc:"why it can't be restored"`
	Disks    []BackupDisk  `json:"disks"`
	Guest    BackupGuest   `json:"guest"`
	Origin   *BackupOrigin `json:"origin,omitempty" doc:"set if another fleet has made it; its files are never deleted"`
	Copies   []string      `json:"copies,omitempty" doc:"further places that have it, from copy_to or a scan"`
	Key      string        `json:"key,omitempty" doc:"the public key to which it is encrypted in its first place"`
	Host     string        `json:"host,omitempty" doc:"the address of the host that has it in a local pool"`
}

// BackupOrigin is another fleet that has made a backup. It is empty if the record doesn't know which.
type BackupOrigin struct {
	Fleet   string `json:"fleet,omitempty"`
	Cluster string `json:"cluster,omitempty"`
}

// BackupDisk is one disk in a backup.
type BackupDisk struct {
	Name        string `json:"name" doc:"root, ephemeral, data1 and so on, or the address of a volume"`
	Serial      string `json:"serial,omitempty" doc:"of a volume"`
	Bytes       int64  `json:"bytes" doc:"as the guest sees it"`
	StoredBytes int64  `json:"stored_bytes" doc:"of its compressed file"`
	Incremental bool   `json:"incremental,omitempty"`
	FullReason  string `json:"full_reason,omitempty" doc:"why it was copied in full: first, moved, resized and so on"`
}

// BackupGuest holds the settings needed to declare the instance of a backup.
type BackupGuest struct {
	Name       string            `json:"name"`
	VCPUs      int               `json:"vcpus"`
	MemoryMiB  int64             `json:"memory_mib"`
	SwapMiB    int64             `json:"swap_mib,omitempty"`
	NICs       []BackupNIC       `json:"nics,omitempty"`
	Properties map[string]string `json:"properties,omitempty" doc:"the image properties that select virtual hardware"`
	Adopted    bool              `json:"adopted,omitempty"`
}

// BackupNIC is a network interface of the instance of a backup.
type BackupNIC struct {
	Name    string `json:"name"`
	Network string `json:"network"`
	MAC     string `json:"mac"`
	IP      string `json:"ip,omitempty"`
	Model   string `json:"model,omitempty"`
	VLAN    int    `json:"vlan,omitempty"`
}
