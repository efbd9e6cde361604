package libvirt

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// StatFiles implements hypervisor.Files. It scans each folder once, in a transient pool.
func (h *host) StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	folders := map[string][]string{}
	for _, file := range paths {
		dir := path.Dir(file)
		isDevice := strings.HasPrefix(dir+"/", "/dev/") && !strings.HasPrefix(dir+"/", "/dev/shm/")
		if path.IsAbs(dir) && !isDevice {
			folders[dir] = append(folders[dir], file)
		}
	}
	found := map[string]hypervisor.FileInfo{}
	for _, dir := range slices.Sorted(maps.Keys(folders)) {
		files := folders[dir]
		infos := make([]*hypervisor.FileInfo, len(files))
		err := h.inFolder(ctx, dir, func(pool golibvirt.StoragePool) error {
			return runConcurrently(len(files), callSlots, func(i int) (err error) {
				infos[i], err = h.statFile(ctx, pool, path.Base(files[i]))
				return err
			})
		})
		if err != nil && !isNotFound(err) && !reply.HasErrno(err, reply.ENOENT, reply.ENOTDIR) {
			return nil, h.failRead("look into "+dir, err)
		}
		for i, info := range infos {
			if info != nil {
				found[files[i]] = *info
			}
		}
	}
	return found, nil
}

// statFile describes a file of a pool that was just scanned. It returns nil if there is none.
func (h *host) statFile(ctx context.Context, pool golibvirt.StoragePool, name string) (*hypervisor.FileInfo, error) {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		ref, err := rpc.StorageVolLookupByName(pool, name)
		if err != nil {
			return "", err
		}
		return rpc.StorageVolGetXMLDesc(ref, 0)
	})
	if reply.HasCode(err, golibvirt.ErrNoStorageVol) || reply.HasErrno(err, reply.ENOENT) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	info, err := storagexml.DecodeFileInfo(text)
	return &info, err
}
