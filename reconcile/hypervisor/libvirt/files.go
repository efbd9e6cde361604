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

// StatFiles implements hypervisor.Files. It scans a folder, in a transient pool, only if no active pool knows all the
// files.
func (h *host) StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	folders := map[string][]string{}
	for _, file := range paths {
		dir := path.Dir(file)
		isDevice := strings.HasPrefix(dir+"/", "/dev/") && !strings.HasPrefix(dir+"/", "/dev/shm/")
		if path.IsAbs(dir) && !isDevice {
			folders[dir] = append(folders[dir], file)
		}
	}
	found, err := h.statCephVolumes(ctx, paths)
	if err != nil {
		return nil, err
	}
	if err := h.statLogical(ctx, paths, found); err != nil {
		return nil, err
	}
	for _, dir := range slices.Sorted(maps.Keys(folders)) {
		if pool, known := h.knownPool(dir); known {
			infos, err := h.statInPool(ctx, pool, folders[dir])
			if err != nil && !reply.Is(err) {
				return nil, h.failRead("look into "+dir, err)
			}
			if len(infos) == len(folders[dir]) {
				maps.Copy(found, infos)
				continue
			}
		}
		scan := h.inFolder
		if hypervisor.IsSubfolder(path.Base(dir)) {
			scan = h.inSubfolder
		}
		err := scan(ctx, dir, func(pool golibvirt.StoragePool) error {
			infos, err := h.statInPool(ctx, pool, folders[dir])
			maps.Copy(found, infos)
			return err
		})
		if err != nil && !isNotFound(err) && !reply.HasErrno(err, reply.ENOENT, reply.ENOTDIR) {
			return nil, h.failRead("look into "+dir, err)
		}
	}
	return found, nil
}

// statInPool describes, as they are now, those of the files that the last scan of their folder's pool has found.
func (h *host) statInPool(
	ctx context.Context, pool golibvirt.StoragePool, files []string,
) (map[string]hypervisor.FileInfo, error) {
	refs := make([]golibvirt.StorageVol, len(files))
	for i, file := range files {
		refs[i] = volumeRef(pool, path.Base(file))
	}
	texts, err := h.readVolumesXML(ctx, refs)
	if err != nil {
		return nil, err
	}
	infos := map[string]hypervisor.FileInfo{}
	for i, text := range texts {
		if text == "" || !storagexml.IsTemporary(pool.Name) && !isInFolder(text, path.Dir(files[i])) {
			continue
		}
		infos[files[i]], err = storagexml.DecodeFileInfo(text)
		if err != nil {
			return nil, err
		}
	}
	return infos, nil
}
