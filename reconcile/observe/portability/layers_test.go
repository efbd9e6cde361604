package portability

import (
	"context"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// oneFile is a host that says the same of every file.
type oneFile struct {
	hypervisor.Host
	modified, changed int64
	sample            string
}

func (h oneFile) StatFiles(_ context.Context, files []string) (map[string]hypervisor.FileInfo, error) {
	return map[string]hypervisor.FileInfo{files[0]: {Modified: h.modified, Changed: h.changed}}, nil
}

func (h oneFile) SampleFile(context.Context, string) (string, error) { return h.sample, nil }

func TestLayersAreCompared(t *testing.T) {
	for name, c := range map[string]struct {
		base, data string
		there      oneFile
		want       int
	}{
		"the same files":          {"/l/base", "/l/data", oneFile{}, 0},
		"next to the disk":        {"/s/base", "/s/data", oneFile{modified: 9e9}, 0},
		"a copy of the base":      {"/l/base", "", oneFile{changed: 1}, 0},
		"a later base":            {"/l/base", "", oneFile{modified: 9e9}, 1},
		"another base":            {"/l/base", "", oneFile{changed: 1, sample: "x"}, 1},
		"a copy of the data file": {"", "/l/data", oneFile{changed: 1}, 1},
	} {
		g := Guest{Source: oneFile{}, IsShared: func(string) bool { return true }}
		g.Found.Disks = []hypervisor.FoundDisk{{Path: "/s/top", Backing: []string{c.base}, DataFile: c.data}}
		var all refusals
		if err := g.checkLayers(t.Context(), &Destination{Host: c.there}, &all); err != nil || len(all) != c.want {
			t.Errorf("%s: %v, %v", name, all, err)
		}
	}
}
