package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// TrashFile moves a file to the trash that an open operation would otherwise delete, because a guest may have written
// to it or another domain uses it.
type TrashFile struct {
	Operation string       `json:"operation"`
	Epoch     uint64       `json:"epoch"`
	Host      spec.Address `json:"host"`
	Pool      Pool         `json:"pool"`
	Disk      Disk         `json:"disk"`
	Why       string       `json:"why"` // a clause for the history
}

// FileIdentity tells a file from another under the same path, and from its own later content.
type FileIdentity struct {
	Path     string `json:"path"`
	Bytes    int64  `json:"bytes"`    // the file's length
	Modified int64  `json:"modified"` // its mtime in nanoseconds, by the clock of its storage
}

// IdentifyTrash records the identities of files in the trash. It never replaces one.
type IdentifyTrash struct {
	Trash string         `json:"trash"`
	Files []FileIdentity `json:"files"`
}

// IdentityOf returns the recorded identity of one of the entry's files.
func (trash *Trash) IdentityOf(file string) (FileIdentity, bool) {
	i := slices.IndexFunc(trash.Identities, func(id FileIdentity) bool { return id.Path == file })
	if i < 0 {
		return FileIdentity{}, false
	}
	return trash.Identities[i], true
}

func (t *transition) identifyTrash(c *IdentifyTrash) *Refusal {
	if refused := t.requireLevel(levelIdentity); refused != nil {
		return refused
	}
	old, ok := t.Trash.Get(c.Trash)
	if !ok {
		return nil // It was undeleted or deleted meanwhile.
	}
	trash := *old
	for _, id := range c.Files {
		if _, known := trash.IdentityOf(id.Path); !known {
			trash.Identities = append(slices.Clip(trash.Identities), id)
		}
	}
	t.Trash = t.Trash.With(trash.ID, &trash)
	return nil
}

// renewTrash starts the retention anew for the entries that a failed undelete or revert was to take from the trash. The
// guest may have worked on them meanwhile, so they lose their identities too.
func (t *transition) renewTrash(op *Operation) {
	mayHaveRun := op.hasStep("define") || op.hasStep("cut")
	if t.Level < levelIdentity || op.Kind != Undelete && op.Kind != Rebuilt || !mayHaveRun {
		return
	}
	returning := t.ComesBack()
	for id, old := range t.Trash.All() {
		if by := returning(old); by != nil && by.ID == op.ID {
			trash := *old
			trash.Expires, trash.Identities = t.Time.Add(old.Expires.Sub(old.At)), nil
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}

func (t *transition) trashFile(c *TrashFile) *Refusal {
	if refused := t.requireLevel(levelIdentity); refused != nil {
		return refused
	}
	op, refused := t.claimedOperation(c.Operation, c.Epoch, Running)
	if refused != nil {
		op, refused = t.claimedOperation(c.Operation, c.Epoch, Revoking)
	}
	host := t.currentAddress(c.Host)
	if refused != nil || t.HasInTrash(host, c.Pool, c.Disk.Path) {
		return refused
	}
	op = op.WithGuest()
	var owner string
	var retention time.Duration
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		owner, retention = in.UUID, t.retentionOf(in, c.Disk)
	}
	if op.Volume != nil {
		retention = max(retention, op.Volume.TrashRetention)
	}
	trash := &Trash{
		Instance: op.Subject(), UUID: owner, Host: host, Pool: c.Pool, Disks: []Disk{c.Disk},
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(retention),
	}
	suffix := ""
	mayBeOnly := c.Why == OriginalUnread || host == op.To && t.MayHaveOnlyCopies(op)
	if t.Level >= levelRealSize && c.Disk.Role != "config" && mayBeOnly {
		suffix = heldSuffix
	}
	for n, taken := 1, true; taken; n++ {
		trash.ID = fmt.Sprintf("%s-%s+%d%s", owner, op.ID, n, suffix)
		_, taken = t.Trash.Get(trash.ID)
	}
	t.Trash = t.Trash.With(trash.ID, trash)
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		t.spoilReplica(in, host, c.Disk.Path)
	}
	t.addEvent(Event{
		Kind: "trash", Address: op.Subject(), Request: op.Request,
		Message: fmt.Sprintf("%s on %s goes to the trash: %s", c.Disk.Path, host, c.Why),
	})
	return nil
}

// retentionOf returns how long the trash keeps files that were made for the instance. That of a volume has the volume's
// UUID in its name, and stays at least as long as the volume would.
func (t *transition) retentionOf(in *Instance, files ...Disk) time.Duration {
	retention := in.TrashRetention
	for _, d := range in.AttachedVolumes() {
		if slices.ContainsFunc(files, func(f Disk) bool {
			return f.Path == d.Path || strings.Contains(f.Path, "/np-"+d.Volume.UUID+"-")
		}) {
			retention = max(retention, t.volumeRetention(d))
		}
	}
	return retention
}

// volumeRetention returns the retention of the volume that a disk is, or 0. The disk has only the retention from when
// the volume was attached.
func (t *transition) volumeRetention(d Disk) time.Duration {
	if v, ok := t.Volumes.Get(string(d.Volume.Address)); ok && v.UUID == d.Volume.UUID && t.Level >= levelIdentity {
		return v.TrashRetention
	}
	return d.Volume.TrashRetention
}
