package inspection

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"path"
	"slices"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// Pools returns the pools that are folders, active or not, in order of name.
func (h Host) Pools(ctx context.Context) ([]hypervisor.FoundPool, error) {
	refs, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		refs, _, err := rpc.ConnectListAllStoragePools(1, 0)
		return refs, err
	})
	var pools []hypervisor.FoundPool
	for _, ref := range refs {
		if storagexml.IsTemporary(ref.Name) || ref.Name == storagexml.BootMark {
			continue
		}
		doc, err := h.readPool(ctx, ref)
		if err != nil {
			return nil, err
		}
		pool := hypervisor.FoundPool{Name: doc.Name, Path: path.Clean(doc.Path)}
		if doc.Type == "netfs" && doc.Source != nil {
			pool.Export = doc.Source.Host.Name + ":" + doc.Source.Dir.Path
		}
		if isFolder(doc) {
			pools = append(pools, pool)
		}
	}
	slices.SortFunc(pools, func(a, b hypervisor.FoundPool) int { return cmp.Compare(a.Name, b.Name) })
	return pools, err
}

func isFolder(pool storagexml.Pool) bool {
	return slices.Contains([]string{"dir", "fs", "netfs", "vstorage"}, pool.Type)
}

// Files returns the files of a folder in order of name.
func (h Host) Files(ctx context.Context, dir string) (files []hypervisor.FoundFile, err error) {
	err = h.InFolder(ctx, dir, func(pool golibvirt.StoragePool) error {
		refs, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StorageVol, error) {
			refs, _, err := rpc.StoragePoolListAllVolumes(pool, 1, 0)
			return refs, err
		})
		for _, ref := range refs {
			switch file, err := h.readVolume(ctx, ref); {
			case isMissing(err): // gone since the scan
			case err != nil:
				return err
			case file.Format != "dir":
				file.Path = path.Join(dir, file.Name)
				files = append(files, file)
			}
		}
		return err
	})
	slices.SortFunc(files, func(a, b hypervisor.FoundFile) int { return cmp.Compare(a.Name, b.Name) })
	return files, err
}

func (h Host) readPool(ctx context.Context, ref golibvirt.StoragePool) (storagexml.Pool, error) {
	text, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StoragePoolGetXMLDesc(ref, 0) })
	if err != nil {
		return storagexml.Pool{}, err
	}
	return storagexml.DecodePool(text)
}

func (h Host) lookupVolume(ctx context.Context, pool golibvirt.StoragePool, name string) (golibvirt.StorageVol, error) {
	return ask(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByName(pool, name)
	})
}

func (h Host) readVolume(ctx context.Context, ref golibvirt.StorageVol) (file hypervisor.FoundFile, err error) {
	text, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StorageVolGetXMLDesc(ref, 0) })
	if err != nil {
		return file, err
	}
	if file.Volume, err = storagexml.DecodeVolume(text); err != nil {
		return file, err
	}
	var doc struct {
		Changed string `xml:"target>timestamps>ctime"` // seconds, a point, and nanoseconds in nine digits
	}
	err = xml.Unmarshal([]byte(text), &doc)
	var seconds, nanoseconds int64
	if n, _ := fmt.Sscanf(doc.Changed, "%d.%d", &seconds, &nanoseconds); n > 0 {
		file.Changed = time.Unix(seconds, nanoseconds)
	}
	return file, err
}
