package libvirt

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
	"github.com/novaplan/novaplan/spec"
)

// surveyPools returns the pools that are folders, Ceph pools or volume groups, active or not, in order of name.
func (h *host) surveyPools(ctx context.Context) ([]hypervisor.FoundPool, error) {
	refs, err := query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		refs, _, err := rpc.ConnectListAllStoragePools(1, 0)
		return refs, err
	})
	var pools []hypervisor.FoundPool
	for _, ref := range refs {
		if storagexml.IsTemporary(ref.Name) || ref.Name == storagexml.BootMark {
			continue
		}
		doc, err := h.readPoolXML(ctx, ref)
		if err != nil {
			return nil, err
		}
		pool := hypervisor.FoundPool{Name: doc.Name, Path: path.Clean(doc.Path)}
		if doc.Type == "netfs" && doc.Source != nil {
			pool.Export = doc.Source.Host.Name + ":" + doc.Source.Dir.Path
		}
		if doc.Type == "rbd" {
			pool, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (hypervisor.FoundPool, error) {
				text, err := rpc.StoragePoolGetXMLDesc(ref, 0)
				if err != nil {
					return hypervisor.FoundPool{}, err
				}
				return foundxml.DescribeCephPool(text)
			})
			if err != nil {
				return nil, err
			}
		}
		pool.Own = isOwnPool(ref) || strings.HasPrefix(ref.Name, groupPoolPrefix)
		if isFolder(doc) || !spec.PoolTypeAt(pool.Path).Traits().Files {
			pools = append(pools, pool)
		}
	}
	slices.SortFunc(pools, func(a, b hypervisor.FoundPool) int { return cmp.Compare(a.Name, b.Name) })
	return pools, err
}

func isFolder(pool storagexml.Pool) bool {
	return slices.Contains([]string{"dir", "fs", "netfs", "vstorage"}, pool.Type)
}

// SurveyFolder implements hypervisor.StorageSurveyor.
func (h *host) SurveyFolder(ctx context.Context, dir string) (files []hypervisor.FoundFile, err error) {
	err = h.inFolder(ctx, dir, func(pool golibvirt.StoragePool) error {
		refs, err := h.listVolumeRefs(ctx, pool)
		if err != nil {
			return err
		}
		texts, err := h.readVolumesXML(ctx, refs)
		if err != nil {
			return err
		}
		for _, text := range texts {
			switch file, err := decodeFoundFile(text); {
			case text == "": // gone since the scan
			case err != nil:
				return err
			case file.Format != "dir":
				file.Path = path.Join(dir, file.Name)
				files = append(files, file)
			}
		}
		return nil
	})
	slices.SortFunc(files, func(a, b hypervisor.FoundFile) int { return cmp.Compare(a.Name, b.Name) })
	return files, h.failRead("look into "+dir, err)
}

func (h *host) readFoundFile(ctx context.Context, ref golibvirt.StorageVol) (file hypervisor.FoundFile, err error) {
	text, err := h.readVolumeXML(ctx, ref)
	if err != nil {
		return file, err
	}
	return decodeFoundFile(text)
}

func decodeFoundFile(text string) (file hypervisor.FoundFile, err error) {
	file.Volume, err = storagexml.DecodeVolume(text)
	if err != nil {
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
