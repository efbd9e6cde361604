package watch

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// recentWrite is the age up to which a modified file is checked for writers.
const recentWrite = time.Minute

// checkWriters returns a notice if another program has a watched file open for writing, and "" otherwise. Such a file
// may be incomplete, however long the writer pauses.
func (ds *diskScanner) checkWriters(included []string) string {
	var paths []string
	entries, err := ds.matchingEntries()
	if err != nil {
		return ""
	}
	for _, e := range entries {
		if ds.match(e.Name()) {
			paths = append(paths, filepath.Join(ds.dir, e.Name()))
		}
	}
	for _, path := range append(paths, included...) {
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() && time.Since(info.ModTime()).Abs() < recentWrite && hasWriter(path) {
			return fmt.Sprintf("%s is open for writing in another program. It is read when that has closed it.", path)
		}
	}
	return ""
}
