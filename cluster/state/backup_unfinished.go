package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// UnfinishedBackup is what attempts at a backup have stored so far. It can't be restored. The next attempt for the same
// instance or volume adds what is missing or has changed since, and takes its files over.
type UnfinishedBackup struct {
	ID       string           `json:"id"` // that the latest attempt's backup would have had
	Instance spec.Address     `json:"instance"`
	UUID     string           `json:"uuid"`
	At       time.Time        `json:"at"` // the instant of that attempt
	Store    BackupStore      `json:"store"`
	Parent   string           `json:"parent,omitempty"` // the backup that the attempts were to add to, if any
	Disks    []UnfinishedDisk `json:"disks,omitempty"`
	// Unread is the stem of the only part that may not have been read back yet.
	Unread string `json:"unread,omitempty"`
	// Spent has the stems of the parts that nothing needs, and that are still to be deleted.
	Spent []string `json:"spent,omitempty"`
	// Attempts has the IDs of those whose bitmaps the disks may still have.
	Attempts []string `json:"attempts,omitempty"`
}

// UnfinishedDisk is a disk of an UnfinishedBackup. Up to the byte Reached, its parts have the content that it had in
// the attempt with the ID AsOf.
type UnfinishedDisk struct {
	Disk    BackupDisk `json:"disk"` // Parts has all its files, even if that is one or none.
	Reached int64      `json:"reached"`
	AsOf    string     `json:"as_of"`
	// Latest, unless it is "", is a later attempt that has gone on with the bitmap of AsOf. The disk must have its bitmap
	// too. An older copy of the disk, such as a revert brings back, has only the first.
	Latest string `json:"latest,omitempty"`
}

// Bitmaps returns the IDs of the attempts whose bitmaps the disk needs to go on.
func (d UnfinishedDisk) Bitmaps() []string {
	if d.Latest == "" {
		return []string{d.AsOf}
	}
	return []string{d.AsOf, d.Latest}
}

// Extent returns the offset from which on no part has any cluster.
func (d UnfinishedDisk) Extent() (end int64) {
	for _, p := range d.Disk.Parts {
		end = max(end, p.End)
	}
	return end
}

// IsEmpty reports whether the backup has no file and no progress.
func (u *UnfinishedBackup) IsEmpty() bool { return len(u.Disks)+len(u.Spent) == 0 }

// Stems returns those of the files that its disks have. u may be nil.
func (u *UnfinishedBackup) Stems() (all []string) {
	for i := 0; u != nil && i < len(u.Disks); i++ {
		all = append(all, StemsOf(u.Disks[i].Disk.Parts)...)
	}
	return all
}

// StoredBytes returns the length of the files of its disks.
func (u *UnfinishedBackup) StoredBytes() (bytes int64) {
	for _, d := range u.Disks {
		for _, p := range d.Disk.Parts {
			bytes += p.StoredBytes
		}
	}
	return bytes
}

// Needs reports whether a disk would go on from the bitmap of the attempt with an ID. u may be nil.
func (u *UnfinishedBackup) Needs(id string) bool {
	return u != nil && slices.ContainsFunc(u.Disks, func(d UnfinishedDisk) bool { return slices.Contains(d.Bitmaps(), id) })
}

// Keeping returns a copy that has only these disks. The parts that it loses are spent.
func (u *UnfinishedBackup) Keeping(disks []UnfinishedDisk) *UnfinishedBackup {
	next := *u
	next.Disks = disks
	kept := next.Stems()
	lost := slices.DeleteFunc(u.Stems(), func(stem string) bool { return slices.Contains(kept, stem) })
	next.Spent = slices.Concat(u.Spent, lost)
	return &next
}

// DiskFor returns the disk that the n-th one of b can go on from. u may be nil. If it is incremental, it adds to the
// same disk of parent as that of b would.
func (u *UnfinishedBackup) DiskFor(b *Backup, n int, parent *Backup) (_ UnfinishedDisk, ok bool) {
	if u == nil {
		return UnfinishedDisk{}, false
	}
	var earlier Backup
	for _, d := range u.Disks {
		earlier.Disks = append(earlier.Disks, d.Disk)
	}
	found, ok := b.BaseOf(n, &earlier)
	if base, hasBase := b.BaseOf(n, parent); !ok || found.Incremental && (!hasBase || !found.Continues(base)) {
		return UnfinishedDisk{}, false
	}
	return u.Disks[slices.IndexFunc(u.Disks, func(d UnfinishedDisk) bool { return d.Disk.Path == found.Path })], true
}

// Address returns the address by which a command deletes it.
func (u *UnfinishedBackup) Address() spec.Address {
	return spec.NewAddress("backup", u.ID).In(u.Instance.Tenant())
}

// UnfinishedWithID returns the unfinished backup with an ID, or nil.
func (st State) UnfinishedWithID(id string) *UnfinishedBackup {
	for _, u := range st.Unfinished.All() {
		if u.ID == id {
			return u
		}
	}
	return nil
}

func (t *transition) noteUnfinished(news *UnfinishedBackup) {
	switch {
	case news == nil, t.Level < levelDefaults:
	case news.IsEmpty():
		t.Unfinished = t.Unfinished.Without(news.UUID)
	default:
		u := *news
		u.Store.Host = t.currentAddress(u.Store.Host)
		t.Unfinished = t.Unfinished.With(u.UUID, &u)
	}
}

// takeOverUnfinished forgets the unfinished backup of which b has a file, so that no file has two owners.
func (t *transition) takeOverUnfinished(b *Backup) {
	u, ok := t.Unfinished.Get(b.UUID)
	if !ok {
		return
	}
	stems := append(u.Stems(), u.Spent...)
	if slices.ContainsFunc(b.Stems(), func(stem string) bool { return slices.Contains(stems, stem) }) {
		t.Unfinished = t.Unfinished.Without(b.UUID)
	}
}
