package disk

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// Origin describes the machine that an image was exported from.
type Origin struct {
	Appliance *foreign.Appliance // nil unless the image is one whose description could be read
	Newer     []string           // the files beside it that hold later changes to its disk
}

// LocalOrigin returns the origin of a local image. What can't be read is left out; InspectLocal reports it.
func LocalOrigin(image spec.Image) Origin { return originOf(image, image.Location) }

// originOf is LocalOrigin for an image whose file is at path.
func originOf(image spec.Image, path string) (o Origin) {
	withFile(path, func(f *os.File, r *io.SectionReader) {
		switch {
		case image.IsAppliance() && image.IsCompressed():
			if unpacked, err := foreign.Decompress(r, image.Compression); err == nil {
				o.Appliance, _ = foreign.StreamedOVA(unpacked)
				_ = unpacked.Close() // It was only read.
			}
		case image.IsAppliance():
			if a, err := openAppliance(sourceLayer(f, r.Size(), image)); err == nil {
				_, _ = a.inspect() // for the capacities
				o.Appliance, o.Newer = a.Appliance, a.findNewer(filepath.Dir(path))
				a.close()
			}
		case image.Format != spec.FormatISO && path == image.Location:
			o.Newer = findNewer(path, r)
		}
	})
	return o
}

// findNewer returns the snapshots and overlays beside the disks of an OVF in dir.
func (a *appliance) findNewer(dir string) (newer []string) {
	for _, d := range a.Disks {
		if a.folder == nil || d.Name == "" {
			continue
		}
		for _, name := range findNewer(filepath.Join(dir, d.Name), a.content(d)) {
			newer = append(newer, filepath.Join(filepath.Dir(d.Name), name))
		}
	}
	return newer
}

// withFile calls read with a regular file, if that can be opened.
func withFile(path string, read func(*os.File, *io.SectionReader)) {
	size, err := sizeOfFile(path)
	if err != nil {
		return
	}
	if f, err := os.Open(path); err == nil {
		defer f.Close()
		read(f, io.NewSectionReader(f, 0, size))
	}
}

// snapshotEnding matches the suffixes with which VMware and Hyper-V name a disk's snapshots.
var snapshotEnding = map[string]func() *regexp.Regexp{
	".vmdk": lazy.Regexp(`^-\d{6}(-delta|-sesparse)?\.vmdk$`),
	".vhdx": lazy.Regexp(`^_[-0-9a-f]+\.avhdx$`),
	".vhd":  lazy.Regexp(`^_[-0-9a-f]+\.avhd$`),
}

// maxNeighbours is the most files of a folder that findNewer opens.
const maxNeighbours = 2000

// findNewer returns the snapshots and overlays of a disk that lie in its folder, or in VirtualBox's Snapshots there.
func findNewer(path string, disk *io.SectionReader) (newer []string) {
	dir, name := filepath.Split(path)
	if _, compression := spec.FormatOfName(name); compression != "" {
		name = strings.TrimSuffix(name, filepath.Ext(name))
	}
	ending := strings.ToLower(filepath.Ext(name))
	stem := strings.ToLower(name[:len(name)-len(ending)])
	if spec.IsFlatVMDK(name) {
		stem = strings.TrimSuffix(stem, "-flat")
	}
	for _, folder := range []string{"", "Snapshots"} {
		entries, _ := os.ReadDir(filepath.Join(dir, folder))
		for _, e := range entries[:min(len(entries), maxNeighbours)] {
			rest, named := strings.CutPrefix(strings.ToLower(e.Name()), stem)
			is := named && snapshotEnding[ending] != nil && snapshotEnding[ending]().MatchString(rest)
			if other := filepath.Join(dir, folder, e.Name()); !is && other != filepath.Clean(path) {
				withFile(other, func(_ *os.File, r *io.SectionReader) {
					parent := strings.ToLower(foreign.ParentName(r)) // It may be a path of another system.
					parent = parent[strings.LastIndexAny(parent, `/\`)+1:]
					is = parent == strings.ToLower(name) || parent == stem+ending ||
						ending == ".vdi" && strings.HasSuffix(rest, ".vdi") && foreign.IsChildVDI(r, disk)
				})
			}
			if is {
				newer = append(newer, filepath.Join(folder, e.Name()))
			}
		}
	}
	return newer
}
