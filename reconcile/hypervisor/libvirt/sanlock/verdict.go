package sanlock

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

// WatchdogTimeout is how long sanlock expects a watchdog to take, unless it was configured otherwise.
const WatchdogTimeout = time.Minute

// UsesWatchdog reports whether a process's command line, as /proc has it, is of a sanlock that arms the watchdog.
// Without -w that depends on what its configuration file said when it started, which nobody can tell.
func UsesWatchdog(cmdline string) (on bool) {
	args := strings.Split(cmdline, "\x00")
	if len(args) < 2 || !strings.HasSuffix("/"+args[0], "/sanlock") || args[1] != "daemon" {
		return false
	}
	for i := 2; i+1 < len(args); i++ {
		if args[i] == "-w" {
			on = args[i+1] == "1"
		}
		if args[i] != "-D" { // the only option without a value
			i++
		}
	}
	return on
}

// Member returns the record of the host that has just been granted a lease, if other hosts can judge it by that record.
func (s Lockspace) Member(lease Record) (Record, error) {
	switch host := s[lease.HostID]; {
	case lease.Grants == 0:
		return host, errors.New("libvirt has run a guest without taking its lease")
	case host.Owner != lease.Owner:
		return host, fmt.Errorf("it has lost host_id %d: give each host its own, and restart libvirt", lease.HostID)
	case !host.IsHeld(), (seconds(lease.Written) - seconds(host.Timestamp)).Abs() > 4*host.Interval():
		return host, errors.New("its sanlock doesn't renew that lockspace: see `sanlock client status`")
	case len(s) < 2:
		return host, errors.New("no other host has joined that lockspace: share the directory, and set them up too")
	default:
		return host, nil
	}
}

// challengeStep marks a challenge in Record.Grants, so that no grant of a free lease is taken for its answer.
const challengeStep = 1 << 20

// Challenge returns a lease of no guest, rewritten as held by a host. sanlock grants it to another only if that host is
// dead, has left the lockspace, or has joined it anew.
func Challenge(lease Record, host Owner) Record {
	lease.Owner, lease.Writer, lease.Timestamp = host, host, 1
	lease.Grants += challengeStep - lease.Grants%challengeStep
	return lease
}

// ProvesDead reports whether a Challenge to a host was granted to another, and the host hadn't joined anew. For that
// the lockspace mustn't come from a cache that is older than the grant: it must show a later renewal by the winner.
func (s Lockspace) ProvesDead(host, lease Record) bool {
	winner := s[lease.HostID]
	isGranted := lease.Grants > challengeStep && lease.Grants%challengeStep == 1 &&
		lease.HostID != host.HostID && lease.Writer == lease.Owner
	isLater := winner.Generation > lease.Generation || winner.Owner == lease.Owner && winner.Timestamp > lease.Written
	return isGranted && isLater && s[host.HostID].Renewal() == host.Renewal()
}

// Watch estimates when sanlock can answer a challenge at once. Until then it would wait, while libvirt holds a lock
// that stalls every listing of the host's domains. The estimate is never evidence.
type Watch struct {
	mu     sync.Mutex
	booted map[string]time.Time // by Record.ID: the latest time at which the host's clock can have begun
	joined time.Time            // when a stay was last seen for the first time; its sanlock has to watch from then on
}

// Note takes in a lockspace that has just been read.
func (w *Watch) Note(s Lockspace, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	booted := map[string]time.Time{}
	for _, host := range s {
		at := now.Add(-seconds(host.Timestamp))
		if before, known := w.booted[host.ID()]; !known {
			w.joined = now
		} else if before.Before(at) {
			at = before
		}
		booted[host.ID()] = at
	}
	w.booted = booted
}

// SetClock corrects the estimate of a noted host's clock, by a lease that it has just written.
func (w *Watch) SetClock(host, lease Record, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.booted[host.ID()] = now.Add(-seconds(lease.Written))
}

// IsDue reports whether it is time to challenge a noted host.
func (w *Watch) IsDue(host Record, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	silence := min(now.Sub(w.booted[host.ID()])-seconds(host.Timestamp), now.Sub(w.joined))
	// Other hosts notice a renewal up to one interval late.
	return !host.IsHeld() || silence >= (4+1)*host.Interval()+WatchdogTimeout
}
