package state

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// BackupStore is where backups are kept: a folder on the controller, a bucket, or else a pool.
type BackupStore struct {
	Folder string       `json:"folder,omitempty"` // if it is relative, then to the controller's folder for backups
	Pool   Pool         `json:"pool,omitzero"`
	Host   spec.Address `json:"host,omitempty"` // that has the pool; any host for a shared one
	// Bucket is a spec.Bucket.URL.
	Bucket string `json:"bucket,omitempty"`
	// Key is the public key to which a backup's files in the store are encrypted, or "".
	Key string `json:"key,omitempty"`
	// Managed marks a copy that copy_to has made. It is deleted with its backup.
	Managed bool `json:"managed,omitempty"`
	// Dir is the subfolder of the store that has a backup's files, or "" for its top.
	Dir string `json:"dir,omitempty"`
}

// Subpool returns the folder with a backup's files in the form of a pool, as which hosts reach it.
func (s BackupStore) Subpool() Pool {
	if s.Dir == "" {
		return s.Pool
	}
	return Pool{Path: path.Join(s.Pool.Dir(), s.Dir), Shared: s.Pool.Shared}
}

// InPool reports whether the store is reached through a host.
func (s BackupStore) InPool() bool { return s.Folder == "" && s.Bucket == "" }

// FolderStore returns the store of a folder that spec.CheckBackupFolder accepts. Each tenant has its own tree.
func FolderStore(folder, tenant string) BackupStore {
	if tenant != "" {
		return BackupStore{Folder: path.Join("stacks", tenant, path.Clean("/"+folder))}
	}
	return BackupStore{Folder: path.Clean(folder)}
}

// Same reports whether two stores hold the same files, in whichever subfolders.
func (s BackupStore) Same(o BackupStore) bool {
	return s.Folder == o.Folder && s.Bucket == o.Bucket &&
		(!s.InPool() || PoolKey(s.Host, s.Pool) == PoolKey(o.Host, o.Pool))
}

// String describes the store for people.
func (s BackupStore) String() string {
	switch {
	case s.Folder != "":
		return "folder " + s.Folder
	case s.Bucket != "":
		return "bucket " + s.Bucket
	case s.Pool.Shared:
		return "pool " + s.Pool.Dir()
	}
	return fmt.Sprintf("pool %s of %s", s.Pool.Dir(), s.Host)
}

// Backup is a copy of all disks of an instance from one instant, in a store. Its manifest there says the same, so the
// record can learn it again.
type Backup struct {
	ID       string       `json:"id"`       // see BackupID
	Instance spec.Address `json:"instance"` // its stack owns the backup
	UUID     string       `json:"uuid"`     // of the instance
	At       time.Time    `json:"at"`
	Store    BackupStore  `json:"store,omitzero"`
	// Parent is the backup in the same store that the incremental disks add to, or "" if all disks are whole.
	Parent  string       `json:"parent,omitempty"`
	Disks   []BackupDisk `json:"disks"`
	Guest   BackupGuest  `json:"guest"`
	Still   bool         `json:"still,omitempty"`   // the guest agent quiesced the file systems
	Running bool         `json:"running,omitempty"` // the guest was running
	Pinned  bool         `json:"pinned,omitempty"`  // no rule prunes it; see pinBackups
	Checked time.Time    `json:"checked,omitzero"`  // when its files were last read
	Damage  string       `json:"damage,omitempty"`  // what was wrong with them then
	// Origin is set if another fleet has made the backup; see State.OriginOf. Its files are never deleted. Copies are
	// further stores with all its files, from a scan or from copy_to.
	Origin *BackupOrigin `json:"origin,omitempty"`
	Copies []BackupStore `json:"copies,omitempty"`
	// MadeOn is the host that the guest had.
	MadeOn spec.Address `json:"made_on,omitempty"`
	// Unreadable says why its files couldn't be read at the time Tried, which is after Checked. They may well be sound.
	Unreadable string    `json:"unreadable,omitempty"`
	Tried      time.Time `json:"tried,omitzero"`
	// These need levelDefaults. Asked says that a command has made it, and Unchanged that the guest was off, with the
	// disks of the backup before. Neither kind displaces another; see Prunable.
	Asked     bool        `json:"asked,omitempty"`
	Unchanged bool        `json:"unchanged,omitempty"`
	Hold      *BackupHold `json:"hold,omitempty"`
}

// BackupDisk is one disk in a backup: a compressed qcow2 file, or several that lie over each other.
type BackupDisk struct {
	Name        string `json:"name"`             // see Instance.BackedUpDisks
	Path        string `json:"path"`             // of the disk that was copied
	Volume      string `json:"volume,omitempty"` // the UUID, if that was a volume
	Serial      string `json:"serial,omitempty"` // of the volume
	Bytes       int64  `json:"bytes"`            // virtual size
	Incremental bool   `json:"incremental,omitempty"`
	FileBytes   int64  `json:"file_bytes"`           // of the qcow2 file
	StoredBytes int64  `json:"stored_bytes"`         // after compression
	Digest      string `json:"digest"`               // "sha256:..." of the compressed file
	FirstPath   string `json:"first_path,omitempty"` // see Disk.FirstPath

	WhyFull FullReason `json:"why_full,omitempty"`

	// Sums is "sha256:..." of the list of its clusters' checksums, or "".
	Sums string `json:"sums,omitempty"`
	// Compared says that the increment was found by reading the whole disk, because no bitmap had the changes.
	Compared bool `json:"compared,omitempty"`
	// BasePath is the Path of the full copy that an increment stands on, if the disk has another by now.
	BasePath string `json:"base_path,omitempty"`
	// Parts are its files, the oldest first, unless it has only one that is named after the backup. FileBytes and
	// StoredBytes are then their totals, and Digest and Sums are "". They need levelDefaults.
	Parts []BackupPart `json:"parts,omitempty"`
}

// Continues reports whether two entries of a chain are of the same disk at the same size.
func (d BackupDisk) Continues(earlier BackupDisk) bool {
	return d.chainPath() == earlier.chainPath() && d.Bytes == earlier.Bytes
}

// BackupGuest holds the settings needed to declare the instance of a backup in another fleet.
type BackupGuest struct {
	Name       string            `json:"name"`
	Size       Size              `json:"size"`
	NICs       []NIC             `json:"nics,omitempty"`
	Properties map[string]string `json:"properties,omitempty"` // those of an image that shape hardware
	Adopted    bool              `json:"adopted,omitempty"`
	Root       *RootImage        `json:"root,omitempty"` // nil if unknown
	// PCI is the part of Instance.PCI that concerns the NICs.
	PCI map[string]string `json:"pci,omitempty"`
	// SecurityGroups are those of its block, and Open says that it had none. Without either, they are unknown.
	// RestoredIn is that of the instance or volume.
	SecurityGroups []spec.Address `json:"security_groups,omitempty"`
	Open           bool           `json:"open,omitempty"`
	RestoredIn     string         `json:"restored_in,omitempty"`
	// These are what its block asked for. Buses has Attached.Bus by the volumes' serial numbers.
	SMBIOSUUID    string            `json:"smbios_uuid,omitempty"`
	NoConfigDrive bool              `json:"no_config_drive,omitempty"`
	Buses         map[string]string `json:"buses,omitempty"`
	// Keys are those that novaplan had given the guest, or nil if they are unknown. It needs levelDefaults.
	Keys *DeliveredKey `json:"keys,omitempty"`
	// Shape is nil if it is unknown.
	Shape *Shape `json:"shape,omitempty"`
}

// BackupNews lists the backups that a step has added, verified or deleted.
type BackupNews struct {
	Put     []Backup          `json:"put,omitempty"`
	Checked map[string]string `json:"checked,omitempty"` // the damage by ID; "" for none
	Drop    []string          `json:"drop,omitempty"`
	// Unreadable has the error by ID.
	Unreadable map[string]string `json:"unreadable,omitempty"`
	// Holds has the hold by ID, or nil to release one. Put changes none of a backup that the record has.
	Holds map[string]*BackupHold `json:"holds,omitempty"`
	// Unfinished replaces the entry with its UUID, or removes that if it IsEmpty.
	Unfinished *UnfinishedBackup `json:"unfinished,omitempty"`
}

const backupIDTime = "20060102T150405Z"

// BackupID names a backup after its instance, its time and a token that is never used again.
func BackupID(name string, at time.Time, token string) string {
	return cmp.Or(slugOf(name), "guest") + "-" + at.UTC().Format(backupIDTime) + "-" + token
}

// Address returns the address by which commands and plans name the backup.
func (b *Backup) Address() spec.Address {
	return spec.NewAddress("backup", b.ID).In(b.Instance.Tenant())
}

// noteBackups records the news of a step.
func (t *transition) noteBackups(op *Operation, news *BackupNews) {
	if news == nil {
		return
	}
	t.noteUnfinished(news.Unfinished)
	for _, b := range news.Put {
		b.Store.Host = t.currentAddress(b.Store.Host)
		if b.At.After(t.Time) { // A time in the future would put off the next backup, and displace later ones.
			b.At = t.Time
		}
		if t.Level < levelRealSize {
			b.dropReasons()
		}
		if t.Level < levelDrift {
			b.dropSums()
			b.Guest.SecurityGroups, b.Guest.Open, b.Guest.RestoredIn = nil, false, ""
		}
		if t.Level < levelDefaults {
			b.Guest.Keys, b.Guest.Shape, b.Asked, b.Unchanged, b.Hold = nil, nil, false, false, nil
		}
		if old, ok := t.Backups.Get(b.ID); ok {
			b.Hold = old.Hold
		}
		t.Backups = t.Backups.With(b.ID, &b)
		t.takeOverUnfinished(&b)
	}
	if len(news.Put) > 0 && (t.Level < levelDrift || slices.ContainsFunc(news.Put, t.mayHaveOldAddress)) {
		t.followInstances()
	}
	for _, id := range slices.Sorted(maps.Keys(news.Checked)) {
		if old, ok := t.Backups.Get(id); ok {
			b := *old
			b.Checked, b.Damage = t.Time, news.Checked[id]
			b.Tried, b.Unreadable = time.Time{}, ""
			t.Backups = t.Backups.With(id, &b)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(news.Unreadable)) {
		if old, ok := t.Backups.Get(id); ok && t.Level >= levelDrift {
			b := *old
			b.Tried, b.Unreadable = t.Time, news.Unreadable[id]
			t.Backups = t.Backups.With(id, &b)
		}
	}
	t.noteHolds(op, news.Holds)
	for _, id := range news.Drop {
		t.noteDropped(op, id)
		t.Backups = t.Backups.Without(id)
	}
}

// mayHaveOldAddress reports whether followInstances could change a new backup, or an earlier one of its instance.
func (t *transition) mayHaveOldAddress(b Backup) bool {
	have, ok := t.BackupSubject(b.Instance)
	earlier := t.index.backups.backupsWith(b.UUID)
	return !ok || have.UUID != b.UUID ||
		slices.ContainsFunc(earlier, func(other *Backup) bool { return other.Instance != b.Instance })
}

// followInstances gives backups the addresses that their instances or volumes have now.
func (t *transition) followInstances() {
	if t.Backups.Len() == 0 {
		return
	}
	now := make(map[string]spec.Address, t.Instances.Len())
	for _, in := range t.Instances.All() {
		now[in.UUID] = in.Address
	}
	if t.Level >= levelDrift {
		for _, s := range t.Shelved.All() {
			now[s.Instance.UUID] = s.Instance.Address
		}
	}
	for _, v := range t.Volumes.All() {
		now[v.UUID] = v.Address
	}
	hasMoved := func(b *Backup) bool {
		a := now[b.UUID]
		return a != "" && a != b.Instance && a.Tenant() == b.Instance.Tenant()
	}
	for _, set := range t.indexedBackups().sets.All() {
		if !slices.ContainsFunc(set.groups, func(g backupGroup) bool { return hasMoved(g.newest) }) {
			continue
		}
		for _, old := range set.all {
			if hasMoved(old) {
				b := *old
				b.Instance = now[b.UUID]
				t.Backups = t.Backups.With(b.ID, &b)
			}
		}
	}
}

// checkBackupJob keeps a discard apart from all other work with backups, which may be reading its files or adding to
// them. A released operation works only with the backups of its guest.
func (t *transition) checkBackupJob(op *Operation) *Refusal {
	if op.Backup == nil {
		return nil
	}
	for _, other := range t.Running() {
		switch {
		case other.Backup == nil, other.Kind != DiscardBackups && op.Kind != DiscardBackups:
		case other.IsReleased():
			if t.sharesBackups(other, op.Backup.IDs) {
				return refuse(LimitReached, "%s waits for %s, which stores, uploads or prunes backups of %s",
					op.ID, other.ID, other.BackedUp())
			}
		default:
			return refuse(LimitReached, "%s waits until other work with backups is done", op.ID)
		}
	}
	return nil
}

// PieceDigestPrefix begins a checksum that a host can compute by itself, from the SHA-256 of each piece of a file.
const PieceDigestPrefix = "sha256-pieces:"

// IsPlain reports whether the disk is stored as a qcow2 file that its host has written, and can open and check.
func (d BackupDisk) IsPlain() bool { return strings.HasPrefix(d.Digest, PieceDigestPrefix) }

// IsPlain reports whether the backup has plain files; see BackupDisk.IsPlain.
func (b *Backup) IsPlain() bool { return slices.ContainsFunc(b.Disks, BackupDisk.IsPlain) }

// NamedDisk is a disk of an instance with the name that it has in backups.
type NamedDisk struct {
	Name  string
	Index int // in Instance.Disks
	Disk
}

// BackedUpDisks returns the disks that hold the guest's data. They are called root, ephemeral, data1, data2 and so on,
// or by the address of their volume.
func (in *Instance) BackedUpDisks() (all []NamedDisk) {
	data := 0
	for i, d := range in.Disks {
		switch {
		case d.CDROM, d.Borrowed:
		case d.IsVolume():
			all = append(all, NamedDisk{string(d.Volume.Address.Local()), i, d})
		case d.Role == DiskData:
			data++
			all = append(all, NamedDisk{DiskData + strconv.Itoa(data), i, d})
		case d.Role == "root", d.Role == "ephemeral":
			all = append(all, NamedDisk{d.Role, i, d})
		}
	}
	return all
}

// UncopiedDevices names the guest's disks and folders of its host, which no snapshot or backup holds. It may return "".
func (in *Instance) UncopiedDevices() string {
	var names []string
	for _, d := range in.Setup.OrNone().Devices {
		if d.USB == "" {
			names = append(names, d.String())
		}
	}
	return strings.Join(names, " and ")
}
