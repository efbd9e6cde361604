package watch

import (
	"context"
	"maps"
	"time"
)

// eventSource delivers hints that the folder may have changed.
type eventSource interface {
	// events returns the channel of hints. If it is nil, only polling finds changes.
	events() <-chan struct{}
	// watch replaces the set of watched paths.
	watch(in watchSet)
	close()
}

// scanner reads the folder and the included paths. Tests replace it with a fake.
type scanner interface {
	scan(included []string) scanResult
	// fingerprint returns a string that changes with every save. It reads no file contents.
	fingerprint(included []string) string
	// checkGitLock returns a notice if git is changing the folder, and "" otherwise.
	checkGitLock() string
	// checkWriters returns a notice if a watched file is open for writing, and "" otherwise.
	checkWriters(included []string) string
	watchSet(included []string) watchSet
}

// noticeAfter is how long the watcher waits for git or a writer before it reports the wait.
const noticeAfter = 5 * time.Second

// debouncer is the loop of a Watcher. It decides when the folder is stable, and whether it differs from the last
// delivery.
type debouncer struct {
	w       *Watcher
	source  eventSource
	scanner scanner

	included     []string
	firstHint    time.Time // the first hint since the last scan; zero if there was none
	lastHint     time.Time
	waitingSince time.Time // when the wait for git or a writer began
	waitReported bool      // that wait was reported
	sawGit       bool      // git was active since the last delivery

	deliveredSums        map[string]Sum // the sums of the last delivery; nil before the first
	deliveredFingerprint string         // the fingerprint of the last delivery
	scannedFingerprint   string         // the fingerprint of the last scan
	again                func() bool    // see Watcher.AgainOr; nil if not requested
	next                 *Folder        // the folder waiting to be delivered
	nextScan             scanResult
}

func (d *debouncer) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	poll := time.NewTicker(d.w.opts.Poll)
	defer poll.Stop()
	for {
		var out chan Folder
		var folder Folder
		if d.next != nil {
			out, folder = d.w.out, *d.next
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-d.source.events():
			timer.Reset(d.noteHint())
		case <-timer.C:
			if wait := d.tryScan(); wait > 0 {
				timer.Reset(wait)
			}
		case <-poll.C:
			if d.again != nil && d.next == nil && d.again() {
				d.deliveredFingerprint, d.scannedFingerprint = "", "" // The next scan counts as a save.
			}
			if d.firstHint.IsZero() && d.scanner.fingerprint(d.included) != d.scannedFingerprint {
				timer.Reset(d.noteHint())
			}
		case <-d.w.wakeup:
			if d.applyRequests() {
				timer.Reset(d.noteHint()) // Wait as after any hint, since a save may be imminent.
			}
		case out <- folder:
			d.markDelivered()
		}
	}
}

// noteHint notes a possible change and returns how long to wait before scanning.
func (d *debouncer) noteHint() time.Duration {
	d.lastHint = time.Now()
	if d.firstHint.IsZero() {
		d.firstHint = d.lastHint
	}
	return max(0, min(d.w.opts.Quiet, d.w.opts.AtMost-d.lastHint.Sub(d.firstHint)))
}

// tryScan scans the folder and queues it if it is stable. It returns the delay before the next attempt, or 0 if none is
// needed.
func (d *debouncer) tryScan() time.Duration {
	if d.mustWait() {
		return d.w.opts.Quiet
	}
	d.source.watch(d.scanner.watchSet(d.included)) // Watch first, so that no change after the scan is missed.
	found := d.scanner.scan(d.included)
	if d.mustWait() || found.torn {
		return d.w.opts.Quiet
	}
	if d.drainHints() {
		if wait := d.noteHint(); wait > 0 {
			return wait
		}
	}
	d.firstHint, d.scannedFingerprint = time.Time{}, found.fingerprint
	d.queueIfChanged(found)
	return 0
}

// mustWait reports whether git or a writer is active, so that the folder may be incomplete. It sends a notice if the
// wait is long.
func (d *debouncer) mustWait() bool {
	notice := d.scanner.checkGitLock()
	if notice != "" {
		d.sawGit = true
	} else if notice = d.scanner.checkWriters(d.included); notice == "" {
		d.waitingSince, d.waitReported = time.Time{}, false
		return false
	}
	if d.waitingSince.IsZero() {
		d.waitingSince = time.Now()
	}
	if !d.waitReported && time.Since(d.waitingSince) >= noticeAfter {
		d.waitReported = true
		d.w.opts.Notice(notice)
	}
	return true
}

// drainHints discards the pending hints and reports whether there were any.
func (d *debouncer) drainHints() bool {
	pending := false
	for {
		select {
		case <-d.source.events():
			pending = true
		default:
			return pending
		}
	}
}

// queueIfChanged queues a Folder if the scan differs from the last delivery, or follows a save that AgainOr asked for.
func (d *debouncer) queueIfChanged(found scanResult) {
	saved := d.again != nil && found.fingerprint != d.deliveredFingerprint
	if d.deliveredSums != nil && maps.Equal(found.sums, d.deliveredSums) && !saved {
		d.next = nil // Any change was reverted.
		return
	}
	if d.lastHint.IsZero() {
		d.lastHint = time.Now()
	}
	d.nextScan = found
	d.next = &Folder{Dir: d.w.dir, Files: found.files, Git: d.sawGit, Changed: d.lastHint}
}

// markDelivered notes that the consumer received the queued folder.
func (d *debouncer) markDelivered() {
	d.deliveredSums, d.deliveredFingerprint = d.nextScan.sums, d.nextScan.fingerprint
	d.next, d.sawGit, d.again = nil, false, nil
}

// applyRequests applies the pending calls of Include and AgainOr, and reports whether a scan is needed.
func (d *debouncer) applyRequests() bool {
	included, again := d.w.takeRequests()
	if again != nil {
		d.again = again
	}
	if included == nil {
		return again != nil
	}
	shown := maps.Clone(d.deliveredSums)
	for _, path := range d.included {
		delete(shown, path)
	}
	d.included = d.included[:0]
	for path, sum := range included {
		d.included = append(d.included, path)
		if shown != nil {
			shown[path] = sum
		}
	}
	d.deliveredSums = shown
	return true
}
