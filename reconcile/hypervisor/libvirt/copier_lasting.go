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
// host's domains until it is back. The copier of a backup or a transfer may work on a NAS for hours, so it is a lasting
// one: it doesn't end with its connection, and is ended only while its folders answer. It writes to no file in use.

const (
	copierPrefix = "np-copy-"
	lastingMark  = "Do not end it while"
	lastingTitle = "<title>A copier. " + lastingMark + " its storage hangs.</title>"
	// These are the first and the longest pause between two attempts to end a lasting copier.
	firstEndPause   = 5 * time.Second
	longestEndPause = time.Minute
)

// lastingID returns the UUID of the lasting copier that stands in for the one with id. It is another, because a copier
// that waits for a NAS must not keep its guest's next one from starting.
func lastingID(id uuid.UUID) uuid.UUID { return uuid.NewSHA1(id, []byte("lasting")) }

// backupFolders returns the folders of those files that belong to backups.
func backupFolders(files []string) (dirs []string) {
	for _, file := range files {
		dir, name := path.Dir(file), path.Base(file)
		isOfBackup := hypervisor.IsSubfolder(path.Base(dir)) || strings.HasPrefix(name, hypervisor.BackupPrefix)
		if isOfBackup && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// foldersThatMayHang returns the folders for which a lasting copier with these files is one.
func foldersThatMayHang(files []string) []string {
	if dirs := backupFolders(files); len(dirs) > 0 || len(files) == 0 {
		return dirs
	}
	return []string{path.Dir(files[0])} // A transfer has one file.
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
	if len(backupFolders(pathsOf(disks))) == 0 {
		return h.onCopier(ctx, id, disks, fn)
	}
	id = lastingID(id)
	if err := h.endIfLasting(ctx, id); err != nil {
		return err
	}
	h.busyCopiers.Store(id, nil)
	defer h.busyCopiers.Delete(id)
	return h.onLastingCopier(ctx, id, disks, fn)
}

// onLastingCopier is onCopier with a lasting one. The caller keeps id in host.busyCopiers meanwhile.
func (h *host) onLastingCopier(
	ctx context.Context, id uuid.UUID, disks []domainxml.CopierSource, fn func(*golibvirt.Libvirt, golibvirt.Domain) error,
) error {
	shared, text, err := h.prepareCopier(ctx, id, disks)
	if err != nil {
		return err
	}
	text = strings.Replace(text, "<metadata>", lastingTitle+"<metadata>", 1)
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
			_ = h.endLastingCopier(h.background, dom, foldersThatMayHang(pathsOf(disks))) // It goes on trying.
		}
		return err
	})
}

// endIfLasting ends the lasting copier with a UUID, if there is one. It returns a PoolError while its storage hangs.
func (h *host) endIfLasting(ctx context.Context, id uuid.UUID) error {
	dom, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.Domain, error) {
		return rpc.DomainLookupByUUID(golibvirt.UUID(id))
	})
	if err == nil {
		err = h.endDomainIfLasting(ctx, dom)
	}
	if isNotFound(err) {
		return nil
	}
	return err
}

func (h *host) endDomainIfLasting(ctx context.Context, dom golibvirt.Domain) error {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, 0) })
	if err != nil || !strings.Contains(text, lastingMark) {
		return err
	}
	decoded, err := domainxml.Decode(text)
	if err != nil {
		return err
	}
	return h.endLastingCopier(ctx, dom, foldersThatMayHang(decoded.Paths()))
}

// endOrphanedCopiers ends the lasting copiers that earlier controllers have left. Only the one that holds the claim may
// call it.
func (h *host) endOrphanedCopiers(ctx context.Context) {
	all, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Domain, error) {
		all, _, err := rpc.ConnectListAllDomains(1, golibvirt.ConnectListDomainsTransient)
		return all, err
	})
	for _, dom := range all {
		if _, isBusy := h.busyCopiers.Load(uuid.UUID(dom.UUID)); !isBusy && strings.HasPrefix(dom.Name, copierPrefix) {
			err = errors.Join(err, h.endDomainIfLasting(ctx, dom))
		}
	}
	if err != nil {
		h.opts.Logger.Debug("a copier of an earlier controller isn't ended yet", "error", err)
	}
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
		if err := h.checkPoolAnswers(ctx, dir); err != nil {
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
