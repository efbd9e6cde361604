// Package watch delivers the content of a folder each time it has changed and become stable, which means that writing
// to it has stopped. Begin with [Watcher]; its loop is in debounce.go.
//
// The package knows nothing of the language or the controller. The consumer selects the files to watch (Options.Match)
// and, after reading them, adds their dependencies (Watcher.Include). It receives a Folder whenever their content
// differs from the last delivery, but not for a touch, an editor's temporary files, or a change that was reverted
// before the next scan.
//
// A file system notification only triggers a scan, and the scan alone decides what is delivered. So an editor may
// rename files, a symlink may be swapped, events may be lost, and the folder may be recreated or mounted over. At
// worst, the next poll finds the change.
package watch
