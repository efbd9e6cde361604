package watch

import (
	"context"
	"path/filepath"
	"sync"
	"time"
)

// Defaults of Options.
const (
	DefaultQuiet  = 200 * time.Millisecond
	DefaultAtMost = 3 * time.Second
	DefaultPoll   = 2 * time.Second
)

// Options select the watched files and define when the folder is stable. A zero duration means its default.
type Options struct {
	// Match selects the folder's direct entries by name; nil selects all. Hidden files and editors' temporary files are
	// always ignored.
	Match func(name string) bool
	// Quiet is how long the folder must stay unchanged to be stable.
	Quiet time.Duration
	// AtMost limits how long continuous changes can delay a delivery. The watcher still waits for git and for files
	// that are being written.
	AtMost time.Duration
	// Poll is the interval at which the folder is checked without a notification.
	Poll time.Duration
	// Notice receives messages for the user: why notifications don't work, or what the watcher is waiting for. It must
	// not block.
	Notice func(text string)
}

func (o Options) withDefaults() Options {
	set := func(p *time.Duration, def time.Duration) {
		if *p <= 0 {
			*p = def
		}
	}
	set(&o.Quiet, DefaultQuiet)
	set(&o.AtMost, DefaultAtMost)
	set(&o.Poll, DefaultPoll)
	o.AtMost = max(o.AtMost, o.Quiet)
	if o.Match == nil {
		o.Match = func(string) bool { return true }
	}
	if o.Notice == nil {
		o.Notice = func(string) {}
	}
	return o
}

// Folder is the content of the watched folder at a moment when it was stable.
type Folder struct {
	Dir   string            // absolute
	Files map[string][]byte // contents of the matching files, by name
	// Git is set if git was active since the previous delivery. Files that git wrote are complete.
	Git bool
	// Changed is the time at which the latest change in this delivery was noticed.
	Changed time.Time
}

// Watcher watches one folder. Its methods are safe for concurrent use.
type Watcher struct {
	dir  string
	opts Options
	out  chan Folder

	mu       sync.Mutex
	included map[string]Sum // the pending argument of Include, or nil
	again    func() bool    // the pending argument of AgainOr, or nil
	wakeup   chan struct{}
}

// New returns a watcher of the folder dir, which need not exist. Nothing happens before Run.
func New(dir string, opts Options) *Watcher {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return &Watcher{dir: dir, opts: opts.withDefaults(), out: make(chan Folder), wakeup: make(chan struct{}, 1)}
}

// Folders delivers the folder's initial content, and then each changed content once it is stable. A slow receiver gets
// only the newest.
func (w *Watcher) Folders() <-chan Folder { return w.out }

// Include replaces the set of additional watched files and folders. It maps their absolute paths to the Sums that the
// consumer saw. A path that has changed since then causes a new delivery.
func (w *Watcher) Include(seen map[string]Sum) {
	if seen == nil {
		seen = map[string]Sum{}
	}
	w.mu.Lock()
	w.included = seen
	w.mu.Unlock()
	w.wake()
}

// AgainOr requests a delivery at the next save of any watched file, even if its content stays the same. The delivery
// doesn't wait for a save once ready reports true. Run calls ready at each poll.
func (w *Watcher) AgainOr(ready func() bool) {
	w.mu.Lock()
	w.again = ready
	w.mu.Unlock()
	w.wake()
}

func (w *Watcher) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}

// takeRequests returns and clears the pending arguments of Include and AgainOr.
func (w *Watcher) takeRequests() (included map[string]Sum, again func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	included, again = w.included, w.again
	w.included, w.again = nil, nil
	return included, again
}

// Run watches until ctx ends and returns its error. A hung file system blocks Run too, so callers shouldn't wait for it
// to return.
func (w *Watcher) Run(ctx context.Context) error {
	source := newNotifier(w.opts.Notice)
	defer source.close()
	disk := &diskScanner{dir: w.dir, match: w.opts.Match}
	return (&debouncer{w: w, source: source, scanner: disk}).run(ctx)
}
