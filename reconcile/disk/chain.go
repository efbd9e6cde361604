package disk

import (
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// HasBackingFile reports whether a volume is an overlay on a file that has an absolute path, and is no device.
func HasBackingFile(v hypervisor.Volume) bool {
	return path.IsAbs(v.BackingPath) && !strings.HasPrefix(v.BackingPath, "/dev/")
}

// LayersAbove returns the overlays on a file, at any height. Each comes after its own backing file.
func LayersAbove(all []hypervisor.Volume, file string) []string {
	layers := []string{file}
	for i := 0; i < len(layers); i++ {
		for _, v := range all {
			if path.Clean(v.BackingPath) == path.Clean(layers[i]) && !slices.Contains(layers, v.Path) {
				layers = append(layers, v.Path)
			}
		}
	}
	return layers[1:]
}

// IsBackedBy reports whether base is in the backing chain of a file.
func IsBackedBy(all []hypervisor.Volume, file, base string) bool {
	return slices.Contains(LayersBelow(all, file), path.Clean(base))
}

// LayersBelow returns the backing chain of a file, the nearest first, as far as the volumes tell.
func LayersBelow(all []hypervisor.Volume, file string) (below []string) {
	for range all { // Headers can form a loop.
		at := slices.IndexFunc(all, func(v hypervisor.Volume) bool { return path.Clean(v.Path) == path.Clean(file) })
		if at < 0 || !path.IsAbs(all[at].BackingPath) {
			break
		}
		file = path.Clean(all[at].BackingPath)
		below = append(below, file)
	}
	return below
}
