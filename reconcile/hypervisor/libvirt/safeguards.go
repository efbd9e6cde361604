package libvirt

import (
	"context"
	"errors"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

var _ hypervisor.SafeguardReader = (*host)(nil)

// safeguard is the answer to a question of hypervisor.SafeguardReader. A refusal is kept as well: a probe causes
// events, and so the next observation, which must not ask again.
type safeguard[T any] struct {
	value   T
	refusal error
}

// readSafeguard returns the last answer to a question if ctx allows its age, and otherwise calls read.
func readSafeguard[T any](ctx context.Context, h *host, question string, read func() (T, error)) (T, error) {
	last, _ := h.safeguards.LoadOrStore(question, new(cached[safeguard[T]]))
	answer, err := last.(*cached[safeguard[T]]).get(ctx, h, func(context.Context) (safeguard[T], error) {
		value, err := read()
		if reply.Is(err) {
			return safeguard[T]{refusal: err}, nil
		}
		return safeguard[T]{value: value}, err
	})
	if err == nil {
		err = answer.refusal
	}
	if isFileMissing(err) {
		return answer.value, hypervisor.ErrNotFound
	}
	return answer.value, h.failRead("read "+question, err)
}

// ReadKernelSetting implements hypervisor.Inspector and hypervisor.SafeguardReader.
func (h *host) ReadKernelSetting(ctx context.Context, file string) (string, error) {
	return readSafeguard(ctx, h, file, func() (string, error) {
		digit, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]byte, error) { return peekFile(rpc, file, 1) })
		return string(digit), err
	})
}

// ReadMounts implements hypervisor.SafeguardReader.
func (h *host) ReadMounts(ctx context.Context) (hypervisor.Mounts, error) {
	const file = "/proc/self/mounts"
	return readSafeguard(ctx, h, file, func() (hypervisor.Mounts, error) {
		text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]byte, error) { return peekWholeFile(rpc, file) })
		return hypervisor.ParseMounts(string(text)), err
	})
}

// peekWholeFile is readKernelFile for a longer file. It finds the end by halving the size of its reads.
func peekWholeFile(rpc *golibvirt.Libvirt, file string) (text []byte, err error) {
	const firstSize, mostCalls = 16 << 10, 1000
	dom, definition := fileProbe(file)
	defer rpc.DomainUndefineFlags(dom, 0)
	size := uint32(firstSize)
	for range mostCalls {
		next, err := rpc.DomainBlockPeek(dom, file, uint64(len(text)), size, 0)
		switch {
		case reply.HasCode(err, golibvirt.ErrInvalidArg), err == nil && size < firstSize:
			size, err = size/2, nil
		case reply.HasCode(err, golibvirt.ErrNoDomain): // at first, and when another reader has finished
			_, err = rpc.DomainDefineXMLFlags(definition, 0)
		}
		if text = append(text, next...); err != nil || size == 0 {
			return text, err
		}
	}
	return nil, errors.New("it is too long")
}

// MayExposeFiles implements hypervisor.SafeguardReader. It takes one call for an active pool whose folder is closed.
func (h *host) MayExposeFiles(ctx context.Context, pool hypervisor.Pool) (bool, error) {
	dir := path.Clean(pool.Path)
	isOpen, err := readSafeguard(ctx, h, "the permissions of "+dir, func() (bool, error) {
		return h.isFolderOpen(ctx, dir)
	})
	if !isOpen || err != nil {
		return false, err
	}
	mounts, err := h.ReadMounts(ctx)
	return err == nil && mounts.Reaching(dir)[0].IsShare(), err
}

func (h *host) isFolderOpen(ctx context.Context, dir string) (bool, error) {
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, accessLifetime))
	qemu := info.System.QEMUUser
	if err != nil || qemu == nil || qemu.UID == 0 {
		return false, err
	}
	var doc storagexml.Pool
	read := func(ref golibvirt.StoragePool) (err error) {
		doc, err = h.readPoolXML(ctx, ref)
		return err
	}
	ref, known := h.knownPool(dir)
	if !known {
		err = h.inFolder(ctx, dir, read)
	} else if err = read(ref); err == nil && doc.MayExpose(qemu) { // It may have been mended since the last scan.
		if err = h.refreshPool(ctx, ref); err == nil {
			err = read(ref)
		}
	}
	return err == nil && doc.MayExpose(qemu), err
}
