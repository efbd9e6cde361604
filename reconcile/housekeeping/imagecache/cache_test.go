package imagecache

import (
	"fmt"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

// The use of many images is recorded in batches that don't depend on the order of observation.
func TestUsedImagesInParts(t *testing.T) {
	used := make([]state.CachedImage, 2*imagesPerCommand+1)
	for i := range used {
		used[i] = state.CachedImage{
			Host: "host.kvm1", Pool: state.Pool{Path: "/srv/vms"},
			Volume: fmt.Sprintf("np-image-%04d.qcow2", len(used)-i),
		}
	}
	var keys []string
	for _, command := range imageUseCommands(used) {
		if n := len(command.NoteImages.Used); n == 0 || n > imagesPerCommand {
			t.Errorf("one command notes %d images", n)
		}
		for _, image := range command.NoteImages.Used {
			keys = append(keys, image.Key())
		}
	}
	if len(keys) != len(used) || !slices.IsSorted(keys) {
		t.Errorf("%d of %d images are noted, in order: %v", len(keys), len(used), slices.IsSorted(keys))
	}
	if imageUseCommands(nil) != nil {
		t.Error("nothing is noted of none")
	}
}
