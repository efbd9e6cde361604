package libvirt

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// bitmaps starts the backup jobs of an active domain and manages their dirty bitmaps.
//
// libvirt knows a bitmap as a checkpoint, and refuses to undefine or migrate some domains that have one. Checkpoints
// therefore exist only for the moment of a call that needs them. The bitmaps stay in the qcow2 files, where QEMU keeps
// them up to date, or flags them as inconsistent if it dies.
type bitmaps struct {
	rpc *golibvirt.Libvirt
	dom golibvirt.Domain
}

// backupCopy is one disk of a backup job.
type backupCopy struct {
	openDisk
	to    string // an empty qcow2 file
	since string // the bitmap of an incremental copy, or ""
	// resumed is the bitmap of a hypervisor.Resumption, or "".
	resumed string

	speed      int64  // with which a job of our own begins; see pushPace
	inMemory   bool   // its marks are; see bitmaps_memory.go
	node       string // QEMU's name for the disk; see vetInMemory
	skipsHoles bool   // see disk_push.go
	isVersion2 bool   // its qcow2 file is, and can't hold a bitmap; see vetVersions
}

func newBackupCopy(open openDisk, want hypervisor.DiskCopy) backupCopy {
	return backupCopy{
		openDisk: open, to: want.To, since: want.Since, inMemory: want.MarkInMemory && open.isMarkableInMemory(),
		speed: want.BytesPerSecond,
	}
}

// vet clears since in the copies whose bitmap is missing, inconsistent or no longer recording.
func (d bitmaps) vet(copies []backupCopy) error {
	if err := d.forget(); err != nil {
		return err
	}
	if err := d.vetInMemory(copies); err != nil {
		return err
	}
	for i := range copies {
		c := &copies[i]
		if c.inMemory {
			continue
		}
		if c.since == "" || c.ReadOnly { // A read-only disk can't get the next bitmap.
			c.since = ""
			continue
		}
		_, err := d.declare(c.since, golibvirt.DomainCheckpointCreateRedefineValidate, c.dev)
		if reply.Is(err) {
			c.since, err = "", nil
		}
		if err = errors.Join(err, d.forget()); err != nil {
			return err
		}
	}
	return cmp.Or(d.vetSizes(copies), d.vetVersions(copies))
}

// vetSizes clears since in the disks that have grown since a backing file got a part of that mark. QEMU can't join
// bitmaps of two sizes.
func (d bitmaps) vetSizes(copies []backupCopy) error {
	if !slices.ContainsFunc(copies, func(c backupCopy) bool { return c.since != "" && !c.inMemory }) {
		return nil
	}
	type image struct {
		Filename string
		Size     int64  `json:"virtual-size"`
		Backing  *image `json:"backing-image"`
	}
	var nodes []struct {
		Image   image
		Bitmaps []bitmap `json:"dirty-bitmaps"`
	}
	err := monitor(d).execute("query-named-block-nodes", arguments{}, &nodes)
	if isMonitorDenied(err) {
		return nil
	}
	marks := map[string][]bitmap{} // by file
	for _, node := range nodes {
		marks[node.Image.Filename] = append(marks[node.Image.Filename], node.Bitmaps...)
	}
	for _, node := range nodes {
		at := slices.IndexFunc(copies, func(c backupCopy) bool { return c.Path == node.Image.Filename })
		for below := node.Image.Backing; at >= 0 && below != nil; below = below.Backing {
			if below.Size != node.Image.Size && hasMark(marks[below.Filename], copies[at].since) {
				copies[at].since = ""
			}
		}
	}
	return err
}

// vetVersions sets isVersion2, so that QEMU needn't refuse a job's bitmap. Before 10.8, libvirtd cleans up after a
// refused job without holding the domain's lock, and crashes if anybody asks that QEMU something meanwhile.
func (d bitmaps) vetVersions(copies []backupCopy) error {
	if !slices.ContainsFunc(copies, func(c backupCopy) bool { return c.isMarkable() && c.since == "" }) {
		return nil
	}
	var nodes []struct {
		File  string
		Image struct {
			Format struct{ Data struct{ Compat string } } `json:"format-specific"`
		}
	}
	err := monitor(d).execute("query-named-block-nodes", arguments{}, &nodes)
	if isMonitorDenied(err) {
		return nil
	}
	for _, node := range nodes {
		for i := range copies {
			if node.File == copies[i].Path && node.Image.Format.Data.Compat == "0.10" {
				copies[i].isVersion2 = true
			}
		}
	}
	return err
}

// beginPull is beginJob in pull mode. server is the XML element of its NBD server. See also exportChanges.
func (d bitmaps) beginPull(copies []backupCopy, mark, server string) error {
	return d.beginJob(copies, mark, encodePull(copies, server))
}

// beginJob starts a backup job for vetted copies, and at the same instant a bitmap called mark in each disk that can
// have one, unless mark is "". With a mark, the caller must call forget afterwards, also after an error.
func (d bitmaps) beginJob(copies []backupCopy, mark, job string) error {
	if err := d.markInMemory(copies, mark); err != nil {
		return err
	}
	var since, markable, proven []string
	for _, c := range copies {
		if c.inMemory {
			continue
		}
		if c.isMarkable() && !c.isVersion2 && mark != "" {
			markable = append(markable, c.dev)
		}
		if c.since != "" {
			proven = append(proven, c.dev)
		}
		if c.since != "" && !slices.Contains(since, c.since) {
			since = append(since, c.since)
			if _, err := d.declare(c.since, 0, c.dev); err != nil {
				return err
			}
		}
	}
	begin := func(devs []string) error {
		var checkpoint golibvirt.OptString
		if len(devs) > 0 {
			checkpoint = golibvirt.OptString{encodeCheckpoint(mark, false, devs)}
		}
		return d.rpc.DomainBackupBegin(d.dom, job, checkpoint, golibvirt.DomainBackupBeginReuseExternal)
	}
	err := begin(markable)
	if reply.IsAboutBitmap(err) && len(proven) < len(markable) {
		// A file is of version 2, which the monitor wouldn't tell. Nothing has begun then.
		err = begin(proven)
	}
	if reply.HasCode(err, golibvirt.ErrOperationUnsupported) && len(markable) > 0 && len(proven) == 0 {
		err = begin(nil) // Bitmaps need libvirt 7.6 and QEMU 6.1, and full backups only libvirt 7.2.
	}
	return err
}

// declare tells libvirt of a bitmap that disks are supposed to have.
func (d bitmaps) declare(
	name string, flags golibvirt.DomainCheckpointCreateFlags, devs ...string,
) (golibvirt.DomainCheckpoint, error) {
	return d.rpc.DomainCheckpointCreateXML(d.dom, encodeCheckpoint(name, true, devs),
		uint32(golibvirt.DomainCheckpointCreateRedefine|flags))
}

// forget makes libvirt forget our checkpoints, and leaves their bitmaps alone. The domain may be off.
func (d bitmaps) forget() error {
	all, _, err := d.rpc.DomainListAllCheckpoints(d.dom, 1, 0)
	if reply.HasCode(err, golibvirt.ErrNoSupport) {
		return nil
	}
	for _, c := range all {
		if strings.HasPrefix(c.Name, hypervisor.MarkPrefix) {
			err = errors.Join(err, d.rpc.DomainCheckpointDelete(c, golibvirt.DomainCheckpointDeleteMetadataOnly))
		}
	}
	return err
}

// drop removes a bitmap from the disks that have it. It asks for each disk by itself, because libvirt removes it from
// none if one lacks it.
func (d bitmaps) drop(disks []openDisk, mark string) error {
	for _, disk := range disks {
		if !disk.isMarkable() {
			continue
		}
		c, err := d.declare(mark, 0, disk.dev)
		if err == nil {
			err = d.rpc.DomainCheckpointDelete(c, 0)
		}
		if reply.Is(err) {
			err = d.forget()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bitmap is a dirty bitmap as QEMU describes it.
type bitmap struct {
	Name         string `json:"name"`
	Inconsistent bool   `json:"inconsistent"`
	Persistent   bool   `json:"persistent"`
	Recording    bool   `json:"recording"`
	DirtyBytes   int64  `json:"count"`
}

// marks returns the names of our bitmaps, sorted. It returns none if the monitor is denied.
func (d bitmaps) marks() (names []string, err error) {
	_, nodes, err := d.listDisks()
	for _, all := range nodes {
		for _, b := range all {
			if strings.HasPrefix(b.Name, hypervisor.MarkPrefix) {
				names = append(names, b.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// dropBroken removes our inconsistent bitmaps from all disks.
func (d bitmaps) dropBroken() error {
	return d.dropWhere(func(_ string, b bitmap) bool { return b.Inconsistent })
}

// dropWhere removes those of our bitmaps that match, unless they are in use.
func (d bitmaps) dropWhere(matches func(node string, b bitmap) bool) error {
	nodes, err := d.list()
	for node, all := range nodes {
		for _, b := range all {
			if err == nil && matches(node, b) && strings.HasPrefix(b.Name, hypervisor.MarkPrefix) {
				err = d.run("block-dirty-bitmap-remove", arguments{"node": node, "name": b.Name})
				err = unlessRefused(err)
			}
		}
	}
	return unlessRefused(err)
}
