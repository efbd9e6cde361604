package watch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/fsnotify/fsnotify"

	"github.com/novaplan/novaplan/internal/platform"
)

// watchSet is the set of paths whose events trigger a scan.
type watchSet struct {
	root    string            // the folder; covers matching files and links such as ..data
	match   func(string) bool // see Options.Match
	paths   map[string]bool   // individual files and folders, in any location
	folders []string          // folders in which every entry is covered, except noise
}

// dirs lists the folders to register with the kernel. Files aren't registered, because a watch stays with the old file
// when an editor saves by renaming.
func (set watchSet) dirs() []string {
	dirs := map[string]bool{set.root: true, filepath.Dir(set.root): true}
	for path := range set.paths {
		dirs[filepath.Dir(path)] = true
	}
	for _, dir := range set.folders {
		dirs[dir] = true
	}
	if above := filepath.Dir(set.root); runtime.GOOS == "darwin" && above != set.root {
		// On macOS, watching a folder opens every entry. In a home folder that would prompt the user about Desktop,
		// Documents and Downloads, so changes in the parent are left to polling.
		delete(dirs, above)
	}
	var list []string
	for dir := range dirs {
		list = append(list, dir)
	}
	slices.Sort(list)
	return list
}

// covers reports whether an event at path should trigger a scan.
func (set watchSet) covers(path string) bool {
	if set.paths[path] {
		return true
	}
	dir, name := filepath.Dir(path), filepath.Base(path)
	switch {
	case isNoise(name):
		return false
	case slices.Contains(set.folders, dir):
		return true
	}
	return dir == set.root && (set.match(name) || strings.HasPrefix(name, ".."))
}

// watchSet returns the paths to watch: the folder, the included paths, and the targets of links among them.
func (ds *diskScanner) watchSet(included []string) watchSet {
	set := watchSet{root: ds.dir, match: ds.match, paths: map[string]bool{}}
	add := func(path string) string {
		set.paths[path] = true
		if real, err := filepath.EvalSymlinks(path); err == nil {
			set.paths[real] = true
			return real
		}
		return path
	}
	add(ds.dir)
	entries, _ := ds.matchingEntries() // An unreadable folder has no links to follow.
	for _, e := range entries {
		if path := filepath.Join(ds.dir, e.Name()); e.Type()&os.ModeSymlink != 0 {
			add(path)
		}
	}
	for _, path := range included {
		path = add(path)
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			set.folders = append(set.folders, listFolders(path)...)
		}
	}
	set.folders = slices.DeleteFunc(set.folders, func(dir string) bool { return isNoise(filepath.Base(dir)) })
	return set
}

// maxFolders limits how many subfolders of an included folder are watched. The rest are polled.
const maxFolders = 256

// listFolders lists root and the folders in it.
func listFolders(root string) []string {
	list := []string{root}
	for i := 0; i < len(list) && len(list) < maxFolders; i++ {
		entries, err := os.ReadDir(list[i])
		if err != nil {
			continue
		}
		for _, e := range entries {
			if e.IsDir() && !strings.HasPrefix(e.Name(), ".") && len(list) < maxFolders {
				list = append(list, filepath.Join(list[i], e.Name()))
			}
		}
	}
	return list
}

// notifier implements eventSource with kernel notifications. If they are unavailable, it delivers no events.
type notifier struct {
	notice func(string)
	kernel *fsnotify.Watcher // nil if notifications are unavailable
	hints  chan struct{}
	done   chan struct{}

	mu       sync.Mutex
	set      watchSet
	watched  map[string]platform.FileID // the folders registered with the kernel, by path
	warned   bool                       // the fallback to polling was reported
	finished sync.WaitGroup
}

func newNotifier(notice func(string)) *notifier {
	n := &notifier{
		notice: notice, hints: make(chan struct{}, 1), done: make(chan struct{}), watched: map[string]platform.FileID{},
	}
	kernel, err := fsnotify.NewWatcher()
	if err != nil {
		n.warnPollingOnly(err)
		return n
	}
	n.kernel = kernel
	n.finished.Go(n.forwardEvents)
	return n
}

func (n *notifier) events() <-chan struct{} { return n.hints }

func (n *notifier) close() {
	close(n.done)
	if n.kernel != nil {
		_ = n.kernel.Close() // An error doesn't matter once watching has ended.
	}
	n.finished.Wait()
}

// forwardEvents turns relevant kernel events into hints. An error, such as an overflow, causes a hint too.
func (n *notifier) forwardEvents() {
	for {
		select {
		case <-n.done:
			return
		case e, ok := <-n.kernel.Events:
			if !ok {
				return
			}
			if n.isRelevant(e) {
				n.sendHint()
			}
		case _, ok := <-n.kernel.Errors:
			if !ok {
				return
			}
			n.sendHint()
		}
	}
}

func (n *notifier) isRelevant(e fsnotify.Event) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return e.Name != "" && n.set.covers(filepath.Clean(e.Name))
}

func (n *notifier) sendHint() {
	select {
	case n.hints <- struct{}{}:
	default: // A hint is already pending.
	}
}

// watch adds and removes kernel watches to match the given set.
func (n *notifier) watch(set watchSet) {
	n.mu.Lock()
	n.set = set
	n.mu.Unlock()
	if n.kernel == nil {
		return
	}
	want := map[string]platform.FileID{}
	for _, dir := range set.dirs() {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			want[dir] = platform.Identify(dir, info)
		}
	}
	alive := n.kernel.WatchList()
	for dir, was := range n.watched {
		if want[dir] != was || !slices.Contains(alive, dir) {
			delete(n.watched, dir)
			_ = n.kernel.Remove(dir) // it may be gone already
		}
	}
	for dir, is := range want {
		if _, ok := n.watched[dir]; ok {
			continue
		}
		if err := n.kernel.Add(dir); err != nil {
			if !errors.Is(err, os.ErrNotExist) {
				n.warnPollingOnly(err)
			}
			continue
		}
		n.watched[dir] = is
	}
}

// warnPollingOnly reports, once, that changes will only be found by polling.
func (n *notifier) warnPollingOnly(err error) {
	if !n.warned {
		n.warned = true
		text := fmt.Sprintf("no notifications of changes (%v): the folder is looked at every now and then.", err)
		if runtime.GOOS == "linux" {
			text += " See fs.inotify in sysctl."
		}
		n.notice(text)
	}
}
