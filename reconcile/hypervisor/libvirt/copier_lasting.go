package libvirt

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// When a domain ends, libvirt opens its files with the domain locked. If their storage hangs, nobody can list the
// host's domains until it is back. A copier of backups works on a NAS for hours, so it is a lasting one: it doesn't end
// with its connection, and is ended only while its folders answer. It writes to nothing but a file of its backup.

const (
	copierPrefix = "np-copy-"
	lastingMark  = "<title>A copier of backups. Do not end it while their storage hangs.</title>"
	// These are the first and the longest pause between two attempts to end a lasting copier.
	firstEndPause   = 5 * time.Second
	longestEndPause = time.Minute
)

// backupFolders returns the subfolders of pools that hold some of these files.
func backupFolders(files []string) (dirs []string) {
	for _, file := range files {
		if dir := path.Dir(file); hypervisor.IsSubfolder(path.Base(dir)) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func pathsOf(disks []domainxml.CopierSource) (files []string) {
	for _, d := range disks {
		files = append(files, d.Path)
	}
	return files
}

// onBackupCopier is onCopier, with a lasting copier if a disk is in a folder of backups. EndCopy must be able to find id.
func (h *host) onBackupCopier(
	ctx context.Context, id uuid.UUID, disks []domainxml.CopierSource, fn func(*golibvirt.Libvirt, golibvirt.Domain) error,
) error {
	dirs := backupFolders(pathsOf(disks))
	if len(dirs) == 0 {
		return h.onCopier(ctx, id, disks, fn)
	}
	shared, text, err := h.prepareCopier(ctx, id, disks)
	if err != nil {
		return err
	}
	text = strings.Replace(text, "<metadata>", lastingMark+"<metadata>", 1)
	return h.withOwnSession(ctx, continueOnCancel, func(s *session) error {
		go s.endWith(shared)
		dom, err := s.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused)
		if err != nil {
			return err
		}
		defer context.AfterFunc(ctx, func() { s.close(ctx.Err()) })()
		if err = fn(s.rpc, dom); err == nil {
			err = stopCopier(ctx, s.rpc, dom)
		}
		if err != nil {
			_ = h.endLastingCopier(h.background, dom, dirs) // It goes on trying.
		}
		return err
	})
}

// findLastingCopier returns the lasting copier with a UUID and its folders, or no folders if there is none.
func (h *host) findLastingCopier(ctx context.Context, id uuid.UUID) (dom golibvirt.Domain, dirs []string, err error) {
	dom, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.Domain, error) {
		return rpc.DomainLookupByUUID(golibvirt.UUID(id))
	})
	if err != nil {
		return dom, nil, err
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, 0) })
	if err != nil || !strings.Contains(text, lastingMark) {
		return dom, nil, err
	}
	decoded, err := domainxml.Decode(text)
	return dom, backupFolders(decoded.Paths()), err
}

// endLastingCopier ends a lasting copier if its folders answer. After an error it keeps trying in the background.
func (h *host) endLastingCopier(ctx context.Context, dom golibvirt.Domain, dirs []string) error {
	err := h.tryEndingCopier(ctx, dom, dirs)
	if err == nil {
		return nil
	}
	if _, isTried := h.endingCopiers.LoadOrStore(dom, nil); !isTried {
		go func() {
			defer h.endingCopiers.Delete(dom)
			for wait := firstEndPause; pause(h.background, wait); wait = min(2*wait, longestEndPause) {
				if h.tryEndingCopier(h.background, dom, dirs) == nil {
					return
				}
			}
		}()
	}
	return err
}

// tryEndingCopier never kills QEMU. An NFS client may answer a probe from its cache, but a QEMU that has something to
// write exits only once its storage answers.
func (h *host) tryEndingCopier(ctx context.Context, dom golibvirt.Domain, dirs []string) error {
	for _, dir := range dirs {
		if err := h.checkParentAnswers(ctx, dir); err != nil {
			return err
		}
	}
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		if now, err := rpc.DomainLookupByUUID(dom.UUID); err != nil || now.ID != dom.ID { // It may be a later copier.
			return err
		}
		return rpc.DomainDestroyFlags(dom, golibvirt.DomainDestroyGraceful)
	})
	switch {
	case reply.HasCode(err, golibvirt.ErrNoDomain, golibvirt.ErrOperationInvalid):
		return nil
	case reply.HasErrno(err, reply.EBUSY), reply.HasCode(err, golibvirt.ErrOperationTimeout):
		return &hypervisor.PoolError{Fault: hypervisor.PoolSlow, Err: errors.New("a copier still writes to " + dirs[0])}
	}
	return err
}
