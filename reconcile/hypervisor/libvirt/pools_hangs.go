package libvirt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// A call for a pool whose storage hangs keeps a worker of libvirtd, and the pool's lock, until the storage is back.
// Other pools still work by name or UUID. A search or listing of pools locks each in turn, so it hangs too, and while
// it does, no pool can be added or removed. Some twenty hung calls take all workers, and with them the host.
//
// So each call of the storage driver says what it needs, and is refused while that is known to hang. A hang lasts as
// long as the call that has shown it is unanswered, and nothing else has to be asked in order to notice its end.

// poolList stands for libvirt's list of pools among the folders that can hang.
const poolList = ""

// storageNeed says what a call waits for.
type storageNeed struct {
	dir        string // the folder of its pool, or poolList if it may lock any pool
	altersList bool   // it adds a pool to libvirt's list, or removes one
	deletes    bool   // it unlinks a file, which locks the folder for long if the file is large
	changes    bool   // its outcome matters if it is given up
}

type storageNeedKey struct{}

// needing returns the context for a single call that has a need.
func needing(ctx context.Context, need storageNeed) context.Context {
	return context.WithValue(ctx, storageNeedKey{}, need)
}

func forSearch(ctx context.Context) context.Context { return needing(ctx, storageNeed{dir: poolList}) }

func forNewPool(ctx context.Context, dir string) context.Context {
	return needing(ctx, storageNeed{dir: path.Clean(dir), altersList: true})
}

func (h *host) forPool(ctx context.Context, name string) context.Context {
	return needing(ctx, storageNeed{dir: h.hangs.folderOf(name)})
}

func (h *host) forChangeIn(ctx context.Context, name string) context.Context {
	return needing(ctx, storageNeed{dir: h.hangs.folderOf(name), changes: true})
}

// hang is the finding that a folder, or the list of pools, doesn't answer.
type hang struct {
	fault hypervisor.PoolFault
	ended <-chan struct{} // closed when the call that has shown it is answered, or its connection breaks
}

// storageHangs is what a host knows about storage that doesn't answer.
type storageHangs struct {
	folders sync.Map // the folder of each pool, by its name
	probes  sync.Map // the outstanding *folderProbe of each folder
	probed  sync.Map // the set of folders that have answered a probe

	mu      sync.Mutex
	hangs   map[string]hang                             // by folder
	waiting map[*storageNeed]func(hypervisor.PoolFault) // tells each call of its obstacle
}

// folderOf returns the folder of a pool, or poolList if that is unknown.
func (s *storageHangs) folderOf(name string) string {
	dir, _ := s.folders.Load(name)
	folder, _ := dir.(string)
	return folder
}

// find returns the present hang of a folder.
func (s *storageHangs) find(dir string) (hang, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropEnded()
	found, ok := s.hangs[dir]
	return found, ok
}

// hungFolders returns the folders whose storage is known to hang. While the list of pools is locked, no probe can tell,
// and an unanswered call for the folder itself is enough.
func (s *storageHangs) hungFolders() (dirs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropEnded()
	for dir, found := range s.hangs {
		isSuspect := found.fault == hypervisor.PoolDriverHung && found.ended != s.hangs[poolList].ended
		if found.fault == hypervisor.PoolHung || isSuspect {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func (s *storageHangs) dropEnded() {
	maps.DeleteFunc(s.hangs, func(_ string, found hang) bool { return hasEnded(found.ended) })
}

func hasEnded(ended <-chan struct{}) bool {
	select {
	case <-ended:
		return true
	default:
		return false
	}
}

func isWithin(file, dir string) bool { return strings.HasPrefix(file+"/", dir+"/") }

// obstacle returns why a call would hang, or nil. The caller must hold mu.
func (s *storageHangs) obstacle(need storageNeed) *hypervisor.PoolError {
	s.dropEnded()
	var blocked *hypervisor.PoolError
	for _, dir := range slices.Sorted(maps.Keys(s.hangs)) { // A folder follows poolList, and explains more.
		fault, cause := s.hangs[dir].fault, fmt.Errorf("libvirt waits for %s", dir)
		if dir == poolList {
			cause = errors.New("its list of pools is locked")
		}
		switch {
		case dir != poolList && (need.dir == dir || fault == hypervisor.PoolHung && isWithin(need.dir, dir)):
			return &hypervisor.PoolError{Fault: fault, Err: cause}
		case need.dir == poolList, dir == poolList && need.altersList:
			blocked = &hypervisor.PoolError{Fault: hypervisor.PoolDriverHung, Err: cause}
		}
	}
	return blocked
}

// refusal returns the PoolError that a call would get now, or nil.
func (s *storageHangs) refusal(need storageNeed) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if refusal := s.obstacle(need); refusal != nil {
		return refusal
	}
	return nil
}

// isDeletingIn reports whether a caller still waits for a file in a folder to be deleted.
func (s *storageHangs) isDeletingIn(dir string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for need := range s.waiting {
		if need.deletes && need.dir == dir {
			return true
		}
	}
	return false
}

// admit notes that a call waits until leave is called, unless it would hang. leave returns its obstacle by then.
func (s *storageHangs) admit(
	need storageNeed, wake func(hypervisor.PoolFault),
) (leave func() *hypervisor.PoolError, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if refusal := s.obstacle(need); refusal != nil {
		return nil, refusal
	}
	s.waiting[&need] = wake
	return func() *hypervisor.PoolError {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.waiting, &need)
		return s.obstacle(need)
	}, nil
}

// note records a hang, and ends the waits that it explains. It reports whether the hang is news. A finding about the
// storage itself replaces the others, which only say that a call is late.
func (s *storageHangs) note(dir string, found hang) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropEnded()
	if _, known := s.hangs[dir]; known && found.fault != hypervisor.PoolHung {
		return false
	}
	s.hangs[dir] = found
	for need, wake := range s.waiting {
		if refusal := s.obstacle(*need); refusal != nil {
			wake(refusal.Fault)
		}
	}
	return true
}

// doWatched is doWithTimeout for a call with a need. It returns a PoolError as soon as that is known to hang.
//
// A search locks the list of pools behind a slow call as it does behind a hung one. So a locked list doesn't end the
// wait for a change or a scan that has been sent.
func (h *host) doWatched(
	ctx context.Context, need storageNeed, limit time.Duration, fn func(*golibvirt.Libvirt) error,
) error {
	waiting, wake := context.WithCancel(ctx)
	defer wake()
	var declareLate atomic.Pointer[func()] // It is set once the call is sent.
	isScan := hypervisor.StageOf(ctx) == hypervisor.Measuring && !need.altersList
	isPatient := (need.changes || isScan) && !hypervisor.IsImpatient(ctx)
	leave, err := h.hangs.admit(need, func(fault hypervisor.PoolFault) {
		if fault != hypervisor.PoolDriverHung || !isPatient || declareLate.Load() == nil {
			wake()
		}
	})
	if err != nil {
		return err
	}
	err = h.doShared(waiting, limit, func(rpc *golibvirt.Libvirt) error {
		ended := make(chan struct{})
		defer close(ended)
		late := func() {
			if !h.waitsForList(need) {
				h.declareHang(need.dir, hang{faultOfLateCall(need.dir), ended})
			}
		}
		declareLate.Store(&late)
		defer time.AfterFunc(limit, late).Stop() // The caller may have given up before.
		defer time.AfterFunc(h.opts.hangPatience()/2, func() { h.examineSlowCall(need, ended) }).Stop()
		return fn(rpc)
	})
	isLost, isWoken := errors.As(err, new(*lostError)), errors.Is(err, context.Canceled) && ctx.Err() == nil
	isLate := isLost && hypervisor.TimedOut(err) == hypervisor.StageOf(ctx)
	if late := declareLate.Load(); isLate && late != nil {
		(*late)()
	}
	refusal := leave()
	switch {
	case refusal == nil && isWoken: // The hang has ended just now.
		refusal = &hypervisor.PoolError{Fault: faultOfLateCall(need.dir), Err: errors.New("it has stalled")}
	case refusal == nil, !isWoken && !isLate:
		return err
	}
	if need.changes && !errors.As(err, new(*rpcconn.NotSentError)) {
		refusal.Err = fmt.Errorf("%w: %w", hypervisor.ErrUnknown, refusal.Err)
	}
	return refusal
}

// waitsForList reports whether the locked list of pools explains a slow call, whose own pool may be well.
func (h *host) waitsForList(need storageNeed) bool {
	_, isLocked := h.hangs.find(poolList)
	return isLocked && need.altersList
}

func faultOfLateCall(dir string) hypervisor.PoolFault {
	if dir == poolList {
		return hypervisor.PoolDriverHung
	}
	return hypervisor.PoolSlow
}

// declareHang notes the hang that an unanswered call shows, unless the whole host is silent. Such calls keep their
// slots, so the shared session is replaced, and the old one stays open for their answers.
func (h *host) declareHang(dir string, found hang) {
	if !h.isAnswering(h.background) || hasEnded(found.ended) || !h.hangs.note(dir, found) {
		return
	}
	h.opts.Logger.Debug("storage hangs", "folder", dir, "fault", found.fault)
	go func() {
		if dir == poolList { // The calls that queue for a hung pool must be refused first, or they would follow.
			pause(h.background, h.opts.JobTimeout)
		}
		for !hasEnded(found.ended) {
			s, err := h.supervisor.session(h.background)
			if err != nil || len(s.slots) == 0 || s.renew(h.background, hypervisor.SubdriverStorage) ||
				!pause(h.background, renewalInterval/4) {
				return
			}
		}
	}()
}

// isAnswering reports whether libvirtd answers a trivial call promptly.
func (h *host) isAnswering(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, h.opts.JobTimeout)
	defer cancel()
	s, err := h.supervisor.session(ctx)
	return err == nil && s.run(ctx, h.opts.JobTimeout, ping) == nil
}

// refuseHungDisks fails if a domain has a disk on storage that hangs. Its start would hang with the domain locked, and
// then nobody could list the host's domains.
func (h *host) refuseHungDisks(ctx context.Context, id string) error {
	hung := h.hangs.hungFolders()
	if len(hung) == 0 {
		return nil
	}
	d, err := h.GetDomain(ctx, id)
	if err != nil || d.Power.Active() {
		return nil // The start says what is wrong.
	}
	return refuseFilesIn(hung, d.Files(), "the guest has a disk")
}

// refuseFilesIn fails if one of the files is in a folder that hangs. what begins the sentence that says so.
func refuseFilesIn(hung, files []string, what string) error {
	for _, dir := range hung {
		if slices.ContainsFunc(files, func(file string) bool { return isWithin(file, dir) }) {
			return &hypervisor.PoolError{Fault: hypervisor.PoolHung, Err: fmt.Errorf("%s in %s", what, dir)}
		}
	}
	return nil
}
