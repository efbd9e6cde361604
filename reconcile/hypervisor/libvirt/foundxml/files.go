package foundxml

import (
	"cmp"
	"path"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// File is a file that a definition names, by its path or by a pool and a volume.
type File struct {
	Path, Pool, Volume string
	Format             string // "raw" for all but disk images; "" if the definition doesn't say
}

// Files returns all files that the XML of a domain, or of one of its snapshots, names.
func Files(text string) (files []File, err error) {
	root, err := parse(text)
	plain := func(names ...string) {
		for _, name := range names {
			if path.IsAbs(name) {
				files = append(files, File{Path: name, Format: "raw"})
			}
		}
	}
	walkSettings(root, func(e *xmlpatch.Element) {
		if f := sourceOf(e); path.IsAbs(f.Path) || f.Volume != "" {
			files = append(files, f)
		}
		switch e.Local {
		case "os":
			plain(append(firmwareFiles(e), e.Child("nvram").Text())...)
		case "rom", "entry", "memory":
			plain(e.Attr("file"), e.Child("source", "path").Text())
		case "property":
			plain(e.Attr("value"))
		case "domain", "inactiveDomain":
			for _, opt := range xmlpatch.ReadOptions(e) {
				for _, name := range opt.Paths() {
					files = append(files, File{Path: name})
				}
			}
		}
	})
	return files, err
}

// sourceOf returns the file of a <disk>, <backingStore>, <dataStore>, <mirror> or the like.
func sourceOf(e *xmlpatch.Element) File {
	source := e.Child("source")
	return File{
		Path: source.Attr("file"), Pool: source.Attr("pool"), Volume: source.Attr("volume"),
		Format: cmp.Or(e.Child("driver").Attr("type"), e.Child("format").Attr("type")),
	}
}

// Chain is a disk's backing chain, as a definition states it. It overrides their headers.
type Chain struct {
	Files []File // the nearest first; one that isn't a file of the host has no Path
	Ends  bool   // nothing is below them; otherwise the headers tell the rest
}

// Chains returns the Chain of each disk in a domain's XML, by target.
func Chains(text string) (map[string]Chain, error) {
	root, err := parse(text)
	chains := map[string]Chain{}
	for _, disk := range root.Child("devices").All("disk") {
		var chain Chain
		e := disk
		for ; e.Has("backingStore", "source"); e = e.Child("backingStore") {
			f := sourceOf(e.Child("backingStore"))
			f.Path = sourcePath(e.Child("backingStore"))
			chain.Files = append(chain.Files, f)
		}
		chain.Ends = e.Has("backingStore")
		chains[disk.Child("target").Attr("dev")] = chain
	}
	return chains, err
}

// HiddenDisks returns the obstacles that come with disks which libvirt doesn't know.
func HiddenDisks(text string) ([]hypervisor.Obstacle, error) {
	root, err := parse(text)
	return diskObstacles(xmlpatch.ReadOptions(root)), err
}
