package libvirt

import (
	"context"
	"errors"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

var errBrokenChain = errors.New("a backing file can't be opened")

// maxChain is the depth of backing files at which libvirt gives up too.
const maxChain = 200

// readChain reads a disk's file and those below it, as QEMU would open them: where the definition names a backing
// file, its word counts. It returns the data files of all of them.
func (h *host) readChain(
	ctx context.Context, disk *hypervisor.FoundDisk, defined foundxml.Chain,
) (dataFiles []string, err error) {
	f, err := h.readImage(ctx, disk.Path, disk.Format)
	if err != nil {
		return nil, err
	}
	disk.Bytes, disk.Sample, disk.Snapshots, disk.Backing = f.Bytes, f.sample(), f.snapshots, nil
	disk.Allocated, disk.Preallocated = nil, disk.Format == "qcow2" && f.isPreallocated()
	if disk.DataFile == "" {
		disk.DataFile = f.dataFile
	}
	for depth := 0; ; depth++ {
		disk.Allocated = append(disk.Allocated, f.Allocated)
		if path.IsAbs(f.dataFile) {
			dataFiles = append(dataFiles, f.dataFile)
		}
		written := f.BackingPath
		below := foundxml.File{Path: written, Format: f.backingFormat}
		switch {
		case depth < len(defined.Files):
			below = defined.Files[depth]
			if written == "" || below.Path != "" && !h.isOneFile(ctx, written, below.Path) {
				disk.ChainDiffers = true
			}
		case defined.Ends:
			disk.ChainDiffers = disk.ChainDiffers || written != ""
			return dataFiles, nil
		}
		if !path.IsAbs(below.Path) {
			return dataFiles, nil
		}
		loops := below.Path == disk.Path || slices.Contains(disk.Backing, below.Path) || depth == maxChain
		disk.Backing = append(disk.Backing, below.Path)
		if loops {
			return dataFiles, errBrokenChain
		}
		if foundxml.IsDevice(below.Path) {
			return dataFiles, nil
		}
		if f, err = h.readImage(ctx, below.Path, below.Format); isFileMissing(err) {
			return dataFiles, errBrokenChain
		} else if err != nil {
			return dataFiles, err
		}
	}
}

// isOneFile reports whether two paths are known to lead to the same file.
func (h *host) isOneFile(ctx context.Context, a, b string) bool {
	if path.Clean(a) == path.Clean(b) || !path.IsAbs(a) {
		return path.IsAbs(a)
	}
	x, errA := h.readImage(ctx, a, "raw")
	y, errB := h.readImage(ctx, b, "raw")
	return errA == nil && errB == nil && x.Changed.Equal(y.Changed) && x.sample() == y.sample()
}

// backingFiles is hypervisor.DomainInspector.BackingFiles.
func (h *host) backingFiles(ctx context.Context, dom golibvirt.Domain) ([]string, error) {
	texts, err := h.readDefinitions(ctx, dom)
	if err != nil {
		return nil, err
	}
	var used []string
	followed := map[foundxml.File]bool{}
	for _, text := range texts {
		files, err := foundxml.Files(text)
		for _, f := range files {
			if err == nil && !followed[f] {
				followed[f] = true
				used, err = h.appendImage(ctx, used, f)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	now, err := h.describeFound(ctx, texts[0])
	if err != nil {
		return nil, err
	}
	slices.Sort(used)
	return slices.DeleteFunc(slices.Compact(used), func(file string) bool {
		return foundxml.IsDevice(file) || slices.ContainsFunc(now.Disks, func(d hypervisor.FoundDisk) bool {
			return d.Path == file && !d.CDROM
		})
	}), nil
}

// appendImage appends a file, and all that its headers lead to. A file that libvirt can't read ends the chain.
func (h *host) appendImage(ctx context.Context, used []string, f foundxml.File) (_ []string, err error) {
	if f.Volume != "" {
		f.Path, err = h.volumePath(ctx, f.Pool, f.Volume)
		if f.Path == "" {
			return used, err
		}
	}
	if used = append(used, f.Path); f.Format == "raw" {
		return used, nil
	}
	disk := hypervisor.FoundDisk{Path: f.Path, Format: f.Format}
	dataFiles, err := h.readChain(ctx, &disk, foundxml.Chain{})
	if isUnreadable(err) {
		err = nil
	}
	return append(append(used, disk.Backing...), dataFiles...), err
}

// isUnreadable reports whether a host has answered that it can't read a file.
func isUnreadable(err error) bool {
	return isFileMissing(err) || errors.Is(err, errBrokenChain) ||
		reply.Is(err) && !reply.HasCode(err, golibvirt.ErrNoDomain, golibvirt.ErrOperationTimeout)
}

// readDefinitions returns the XML of a domain as it is now, as it will start next, and of each of its snapshots.
func (h *host) readDefinitions(ctx context.Context, dom golibvirt.Domain) (texts []string, err error) {
	for _, flags := range []golibvirt.DomainXMLFlags{0, golibvirt.DomainXMLInactive} {
		text, err := h.readXML(ctx, dom, flags)
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	snapshots, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.DomainSnapshot, error) {
		snapshots, _, err := rpc.DomainListAllSnapshots(dom, 1, 0)
		return snapshots, err
	})
	for _, snapshot := range snapshots {
		text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.DomainSnapshotGetXMLDesc(snapshot, 0)
		})
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, err
}
