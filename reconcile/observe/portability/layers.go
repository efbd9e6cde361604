package portability

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkLayers compares the backing and data files of the disks that aren't copied, which the destination opens by their
// names. CheckArrival reports those that are missing.
func (g *Guest) checkLayers(ctx context.Context, to *Destination, all *refusals) error {
	for _, d := range g.Found.Disks {
		if g.Source == nil || d.Path == "" || isOwn(d) && !g.IsShared(d.Path) {
			continue
		}
		mayDiffer := func(file string) bool {
			return path.IsAbs(file) && !strings.HasPrefix(file, "/dev/") &&
				!(g.IsShared(d.Path) && path.Dir(file) == path.Dir(d.Path))
		}
		for _, file := range d.Backing {
			if !mayDiffer(file) {
				continue
			}
			if other, err := g.hasOtherBase(ctx, to.Host, file); err != nil {
				return err
			} else if other {
				all.add("has another file "+file+", on which "+d.Target+" stands", "put it on shared storage, or, "+
					"if the two have the same checksum, give them the same time with `touch -d`")
			}
		}
		if err := g.checkFloppy(ctx, to, d, all); err != nil {
			return err
		}
		if !mayDiffer(d.DataFile) {
			continue
		}
		if other, err := g.hasOtherDataFile(ctx, to.Host, d.DataFile); err != nil {
			return err
		} else if other {
			all.add("has another file "+d.DataFile+", the data file of "+d.Target, "put it next to "+d.Path)
		}
	}
	return nil
}

// checkFloppy refuses a copy of a writable floppy in a shared pool. The record doesn't tell it from an ISO file, so the
// operation doesn't compare it as it does other disks.
func (g *Guest) checkFloppy(ctx context.Context, to *Destination, d hypervisor.FoundDisk, all *refusals) error {
	if !d.CDROM || d.ReadOnly || d.Block || !g.IsShared(d.Path) {
		return nil
	}
	other, err := g.hasOtherDataFile(ctx, to.Host, d.Path)
	if other {
		all.add("has another file "+d.Path+", which is "+d.Target, hypervisor.AdviseMounting(d.Path))
	}
	return err
}

// statOn returns a file's metadata on each host, or nil if a host lacks the file.
func statOn(ctx context.Context, file string, hosts ...hypervisor.Files) (all []hypervisor.FileInfo, _ error) {
	for _, h := range hosts {
		infos, err := h.StatFiles(ctx, []string{file})
		info, exists := infos[file]
		if err != nil || !exists {
			return nil, err
		}
		all = append(all, info)
	}
	return all, nil
}

// hasOtherBase reports whether a host's file is neither the source's nor a copy of it. Two versions of an image often
// have the same length and beginning, so a copy must have kept the time of the last write too.
func (g *Guest) hasOtherBase(ctx context.Context, to FileReader, file string) (bool, error) {
	infos, err := statOn(ctx, file, g.Source, to)
	if infos == nil || infos[0] == infos[1] {
		return false, err
	}
	isCached := strings.HasPrefix(path.Base(file), "np-image-") // It is named after its content.
	if !isCached && time.Duration(infos[0].Modified-infos[1].Modified).Abs() >= time.Second {
		return true, nil
	}
	here, errHere := g.Source.SampleFile(ctx, file)
	there, errThere := to.SampleFile(ctx, file)
	return here != there, errors.Join(errHere, errThere)
}

// hasOtherDataFile reports whether a host's file is not the very one of the source. The guest writes to it, so no copy
// will do, and its times may advance between the looks.
func (g *Guest) hasOtherDataFile(ctx context.Context, to FileReader, file string) (bool, error) {
	infos, err := statOn(ctx, file, g.Source, to, g.Source)
	if infos == nil {
		return false, err
	}
	before, there, after := infos[0], infos[1], infos[2]
	return there != before && (there.Modified <= before.Modified || there.Modified > after.Modified), nil
}
