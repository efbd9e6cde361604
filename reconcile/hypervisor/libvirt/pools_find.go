package libvirt

import (
	"context"
	"fmt"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// findActivePool returns the active pool with a path. libvirt's search locks every pool in turn, and so waits for any
// that hangs. It is therefore the last resort.
func (h *host) findActivePool(ctx context.Context, dir string) (golibvirt.StoragePool, error) {
	guess, err := h.guessPool(ctx, dir)
	if err != nil {
		return golibvirt.StoragePool{}, err
	}
	if guess != nil && guess.isActive {
		return guess.ref, nil
	}
	ref, err := h.searchPool(ctx, dir)
	if hypervisor.IsPoolSilent(err) && (guess != nil || h.isPathFree(ctx, dir)) {
		return ref, fmt.Errorf("%w: no active pool has the path %s", hypervisor.ErrNotFound, dir)
	}
	if err == nil {
		h.hangs.folders.Store(ref.Name, dir)
	}
	return ref, err
}

func (h *host) searchPool(ctx context.Context, dir string) (golibvirt.StoragePool, error) {
	return query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByTargetPath(dir)
	})
}

// isPathFree reports, without a search, that no directory pool has a path: libvirt would refuse to define a second one.
// A pool that a crash has left is removed by the next call, or serves as the path's pool.
func (h *host) isPathFree(ctx context.Context, dir string) bool {
	if isLogical(hypervisor.Pool{Path: dir}) {
		return false
	}
	err := h.do(forNewPool(ctx, dir), func(rpc *golibvirt.Libvirt) error {
		id := uuid.NewSHA1(poolNamespace, []byte("trial of "+dir))
		ref, err := rpc.StoragePoolDefineXML(storagexml.EncodePool("np-trial-"+id.String(), id, dir), 0)
		if err == nil {
			_ = rpc.StoragePoolUndefine(ref) // Another caller may have been faster.
		}
		return err
	})
	return err == nil
}

// guessedPool is a pool that was found without a search.
type guessedPool struct {
	inactivePool
	isActive bool
}

// likelyPoolNames returns the name that a path's pool had before, and those that novaplan and virt-manager would give
// it.
func (h *host) likelyPoolNames(dir string) []string {
	names := []string{ownPoolRef(dir).Name, path.Base(dir)}
	switch {
	case dir == "/var/lib/libvirt/images":
		names[1] = "default"
	case isLogical(hypervisor.Pool{Path: dir}):
		names[0] = groupPoolPrefix + path.Base(dir)
	}
	if ref, ok := h.knownPool(dir); ok && ref.Name != names[0] {
		names = slices.Compact([]string{ref.Name, names[0], names[1]})
	}
	return names
}

// guessPool returns the pool with a path if it has a likely name, and otherwise nil.
func (h *host) guessPool(ctx context.Context, dir string) (*guessedPool, error) {
	for _, name := range h.likelyPoolNames(dir) {
		if known := h.hangs.folderOf(name); known != poolList && known != dir {
			continue // It is another folder's, and may hang.
		}
		p, err := query(needing(ctx, storageNeed{dir: dir}), h, func(rpc *golibvirt.Libvirt) (*guessedPool, error) {
			return readPoolByName(rpc, name)
		})
		if err != nil && !reply.Is(err) {
			return nil, err
		}
		if p != nil && path.Clean(p.doc.Path) == dir {
			h.hangs.folders.Store(name, dir)
			return p, nil
		}
	}
	return nil, nil
}

// readPoolByName returns nil for a pool whose XML can't be decoded.
func readPoolByName(rpc *golibvirt.Libvirt, name string) (*guessedPool, error) {
	ref, err := rpc.StoragePoolLookupByName(name)
	if err != nil {
		return nil, err
	}
	text, err := rpc.StoragePoolGetXMLDesc(ref, 0)
	if err != nil {
		return nil, err
	}
	doc, err := storagexml.DecodePool(text)
	if err != nil {
		return nil, nil
	}
	active, err := rpc.StoragePoolIsActive(ref)
	return &guessedPool{inactivePool{ref, doc}, active == 1}, err
}
