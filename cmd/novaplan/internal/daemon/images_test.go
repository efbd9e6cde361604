package daemon

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
)

func TestArchivesAreAsPrivateAsTheRecord(t *testing.T) {
	s := &server{conf: &config.Config{DataDir: t.TempDir(), Archive: &archive.Schedule{Dir: t.TempDir()}}}
	for _, dir := range []string{s.conf.LocalArchives().Dir, s.conf.Archive.Dir} {
		if !slices.Contains(s.privatePaths(), dir) {
			t.Errorf("an operator can make an image of an archive in %s", dir)
		}
	}
}
