package wire

import "time"

// Backup is a copy of all disks of an instance from one instant, in a pool or a folder of its own.
type Backup struct {
	ID        string        `json:"id"`
	Instance  string        `json:"instance" doc:"the instance that it is of, which may be gone or of another fleet"`
	UUID      string        `json:"uuid" doc:"of that instance"`
	At        time.Time     `json:"at"`
	Where     string        `json:"where" doc:"the pool, folder or bucket, for people"`
	Parent    string        `json:"parent,omitempty" doc:"the parent of an incremental backup"`
	WhyFull   string        `json:"why_full,omitempty" doc:"why disks were copied in full, for people"`
	How       string        `json:"how" doc:"its consistency, with the same values as for a snapshot"`
	Checked   time.Time     `json:"checked,omitzero" doc:"when its files were last read"`
	Flaw      string        `json:"flaw,omitempty" doc:"why it can't be restored"`
	Disks     []BackupDisk  `json:"disks"`
	Guest     BackupGuest   `json:"guest"`
	Origin    *BackupOrigin `json:"origin,omitempty" doc:"set if another fleet has made it; its files are never deleted"`
	Copies    []string      `json:"copies,omitempty" doc:"further places that have it, from copy_to or a scan"`
	Key       string        `json:"key,omitempty" doc:"the public key to which it is encrypted in its first place"`
	Host      string        `json:"host,omitempty" doc:"the address of the host that has it in a local pool"`
	Asked     bool          `json:"asked,omitempty" doc:"a command has made it, so it displaces no scheduled one"`
	Unchanged bool          `json:"unchanged,omitempty" doc:"the guest was off, with the disks of the backup before"`
	Hold      *BackupHold   `json:"hold,omitempty" doc:"set if nothing may delete it, or what it builds on"`
}

// LatestBackup stands for the newest undamaged backup, wherever a restore or a download takes an ID.
const LatestBackup = "latest"

// BackupHold keeps a backup until an admin releases it.
type BackupHold struct {
	Note  string    `json:"note,omitempty"`
	By    string    `json:"by,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

// UnfinishedBackup is what an interrupted backup has stored. The next one of its guest or volume goes on with it.
type UnfinishedBackup struct {
	ID          string    `json:"id" doc:"by which it can be deleted"`
	Instance    string    `json:"instance"`
	At          time.Time `json:"at" doc:"when its latest attempt began"`
	Where       string    `json:"where"`
	StoredBytes int64     `json:"stored_bytes"`
}

// BackupOrigin is another fleet that has made a backup. It is empty if the record doesn't know which.
type BackupOrigin struct {
	Fleet   string `json:"fleet,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Stack   string `json:"stack,omitempty" doc:"the tenant that had the guest there, if any"`
}

// BackupDisk is one disk in a backup.
type BackupDisk struct {
	Name        string `json:"name" doc:"root, ephemeral, data1 and so on, or the address of a volume"`
	Serial      string `json:"serial,omitempty" doc:"of a volume"`
	Bytes       int64  `json:"bytes" doc:"as the guest sees it"`
	StoredBytes int64  `json:"stored_bytes" doc:"of its compressed file"`
	Incremental bool   `json:"incremental,omitempty"`
	Compared    bool   `json:"compared,omitempty" doc:"the whole disk was read to find the changes"`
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

	SecurityGroups []string `json:"security_groups,omitempty" doc:"unknown if neither this nor open is set"`
	Open           bool     `json:"open,omitempty" doc:"it had no security group"`

	SMBIOSUUID    string            `json:"smbios_uuid,omitempty"`
	NoConfigDrive bool              `json:"no_config_drive,omitempty"`
	DiskBuses     map[string]string `json:"disk_buses,omitempty" doc:"of the volumes that have a disk_bus, by serial"`

	Shape *BackupShape `json:"shape,omitempty" doc:"absent if it was not recorded"`
}

// BackupShape is the rest of the hardware of the instance of a backup.
type BackupShape struct {
	Machine           string            `json:"machine,omitempty" doc:"QEMU's machine type"`
	Clock             string            `json:"clock,omitempty" doc:"utc or localtime; absent if os_type decides"`
	ExtraSpecs        map[string]string `json:"extra_specs,omitempty"`
	MaxVCPUs          int               `json:"max_vcpus,omitempty"`
	MaxMemoryMiB      int64             `json:"max_memory_mib,omitempty"`
	Display           string            `json:"display,omitempty"`
	ConfigDriveType   string            `json:"config_drive_type,omitempty"`
	ConfigDriveFormat string            `json:"config_drive_format,omitempty"`
	Disks             []BackupPlace     `json:"disks,omitempty" doc:"its volumes and data disks, in the guest's order"`
	LeftOut           []string          `json:"left_out,omitempty" doc:"what a new guest doesn't get, for people"`
}

// BackupPlace says where the instance of a backup finds a disk.
type BackupPlace struct {
	Name   string `json:"name" doc:"of the disk in the backup"`
	Serial string `json:"serial,omitempty"`
	Bus    string `json:"bus,omitempty" doc:"absent for virtio"`
}

// BackupNIC is a network interface of the instance of a backup.
type BackupNIC struct {
	Name    string `json:"name"`
	Network string `json:"network"`
	MAC     string `json:"mac"`
	IP      string `json:"ip,omitempty"`
	Model   string `json:"model,omitempty"`
	VLAN    int    `json:"vlan,omitempty"`
	Slot    int    `json:"slot,omitempty"`
}

// Backups is the response to GET /v1/backups.
type Backups struct {
	Backups []Backup `json:"backups" doc:"the oldest first"`
}

// BackupSet sums up the backups and scheduled snapshots of one instance or volume.
type BackupSet struct {
	Address     string    `json:"address"`
	Name        string    `json:"name,omitempty" doc:"of the guest"`
	Gone        bool      `json:"gone,omitempty" doc:"the fleet has nothing at that address"`
	Backups     int       `json:"backups"`
	Flawed      int       `json:"flawed,omitempty" doc:"those of the backups that can't be restored"`
	Snapshots   int       `json:"snapshots,omitempty" doc:"that its backup block has made"`
	StoredBytes int64     `json:"stored_bytes" doc:"of the backups, without further copies"`
	Newest      time.Time `json:"newest,omitzero" doc:"when the newest backup without a flaw, or snapshot, was made"`
	Backup      string    `json:"backup,omitempty" doc:"the ID of the newest, unless that is a snapshot"`
	Where       string    `json:"where,omitempty" doc:"the pool, folder or bucket of that backup, for people"`
	Due         time.Time `json:"due,omitzero" doc:"of the next one; absent if no backup block asks for one"`
	Overdue     bool      `json:"overdue,omitempty"`
}

// BackupSets is the response to GET /v1/backup-sets.
type BackupSets struct {
	Sets  []BackupSet `json:"sets"`
	Total int         `json:"total" doc:"number of matches on all pages"`
	Next  string      `json:"next,omitempty" doc:"send it as next= to get the following page; absent on the last"`
}
