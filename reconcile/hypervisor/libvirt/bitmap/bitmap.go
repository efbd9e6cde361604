// Package bitmap starts libvirt's backup jobs and manages their dirty bitmaps. Begin at [Domain.Begin].
//
// libvirt knows a bitmap as a checkpoint, and refuses to undefine or migrate some domains that have one. Checkpoints
// therefore exist only for the moment of a call that needs them. The bitmaps stay in the qcow2 files, where QEMU keeps
// them up to date, or flags them as inconsistent if it dies.
package bitmap

import (
	"errors"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// Domain is an active domain on a connection.
type Domain struct {
	RPC *golibvirt.Libvirt
	Ref golibvirt.Domain
}

// Copy is one disk of a backup job.
type Copy struct {
	Disk
	To    string // an empty qcow2 file
	Since string // the bitmap of an incremental copy, or ""
}

// Vet clears Since in the copies whose bitmap is missing, inconsistent or no longer recording.
func (d Domain) Vet(copies []Copy) error {
	if err := d.Forget(); err != nil {
		return err
	}
	for i := range copies {
		c := &copies[i]
		if c.Since == "" {
			continue
		}
		_, err := d.declare(c.Since, golibvirt.DomainCheckpointCreateRedefineValidate, c.Dev)
		if reply.Is(err) {
			c.Since, err = "", nil
		}
		if err = errors.Join(err, d.Forget()); err != nil {
			return err
		}
	}
	return nil
}

// Begin starts a backup job for vetted copies, and at the same instant a bitmap called mark in each disk that can have
// one. The caller must call Forget afterwards, also after an error.
func (d Domain) Begin(copies []Copy, mark string) error {
	var since, markable, proven []string
	for _, c := range copies {
		if c.Markable() {
			markable = append(markable, c.Dev)
		}
		if c.Since != "" {
			proven = append(proven, c.Dev)
		}
		if c.Since != "" && !slices.Contains(since, c.Since) {
			since = append(since, c.Since)
			if _, err := d.declare(c.Since, 0, c.Dev); err != nil {
				return err
			}
		}
	}
	begin := func(devs []string) error {
		var checkpoint golibvirt.OptString
		if len(devs) > 0 {
			checkpoint = golibvirt.OptString{encodeCheckpoint(mark, false, devs)}
		}
		return d.RPC.DomainBackupBegin(d.Ref, encodeBackup(copies), checkpoint,
			golibvirt.DomainBackupBeginReuseExternal)
	}
	err := begin(markable)
	if reply.IsAboutBitmap(err) && len(proven) < len(markable) {
		// A file of qcow2 version 2 can't hold one. Nothing has begun then.
		err = begin(proven)
	}
	if reply.HasCode(err, golibvirt.ErrOperationUnsupported) && len(markable) > 0 && len(proven) == 0 {
		err = begin(nil) // Bitmaps need libvirt 7.6 and QEMU 6.1, and full backups only libvirt 7.2.
	}
	return err
}

// declare tells libvirt of a bitmap that disks are supposed to have.
func (d Domain) declare(
	name string, flags golibvirt.DomainCheckpointCreateFlags, devs ...string,
) (golibvirt.DomainCheckpoint, error) {
	return d.RPC.DomainCheckpointCreateXML(d.Ref, encodeCheckpoint(name, true, devs),
		uint32(golibvirt.DomainCheckpointCreateRedefine|flags))
}

// Forget makes libvirt forget our checkpoints, and leaves their bitmaps alone. The domain may be off.
func (d Domain) Forget() error {
	all, _, err := d.RPC.DomainListAllCheckpoints(d.Ref, 1, 0)
	if reply.HasCode(err, golibvirt.ErrNoSupport) {
		return nil
	}
	for _, c := range all {
		if strings.HasPrefix(c.Name, hypervisor.MarkPrefix) {
			err = errors.Join(err, d.RPC.DomainCheckpointDelete(c, golibvirt.DomainCheckpointDeleteMetadataOnly))
		}
	}
	return err
}

// Drop removes a bitmap from the disks that have it. It asks for each disk by itself, because libvirt removes it from
// none if one lacks it.
func (d Domain) Drop(disks []Disk, mark string) error {
	for _, disk := range disks {
		if !disk.Markable() {
			continue
		}
		c, err := d.declare(mark, 0, disk.Dev)
		if err == nil {
			err = d.RPC.DomainCheckpointDelete(c, 0)
		}
		if reply.Is(err) {
			err = d.Forget()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
