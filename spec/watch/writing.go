package watch

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// lately is how young a file is that somebody may be writing to.
const lately = time.Minute

// writing finds a file that another program has open for writing: what it holds may be the beginning of what is to
// come, however long the writer pauses.
func (l *looker) writing(included []string) string {
	var paths []string
	entries, err := l.entries()
	if err != nil {
		return ""
	}
	for _, e := range entries {
		if l.match(e.Name()) {
			paths = append(paths, filepath.Join(l.dir, e.Name()))
		}
	}
	for _, path := range append(paths, included...) {
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() && time.Since(info.ModTime()).Abs() < lately && hasWriter(path) {
			return fmt.Sprintf("%s is open for writing in another program. It is read when that has closed it.", path)
		}
	}
	return ""
}
