package libvirt

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// A probe tells storage that hangs from a scan that takes long. It starts a transient pool on a subfolder that doesn't
// exist, which costs one lookup, fails, and leaves nothing behind. While it hangs, libvirt refuses every other pool
// with that path at once. So a folder holds up only one probe, however many processes ask, and for however long.

const (
	probeName = "np-probe-absent"
	// rivalPatience is how long another process may take for its probe.
	rivalPatience = 2 * time.Second
	// rivalInterval is the pause between two looks at another process's probe that hangs.
	rivalInterval = 15 * time.Second
	// untilAnswered is the time limit of a probe.
	untilAnswered = 100 * 365 * 24 * time.Hour
)

// hangPatience is how long storage may take for a probe.
func (o Options) hangPatience() time.Duration {
	return min(o.stretch(10*time.Second), o.MeasureTimeout)
}

// folderProbe is an outstanding probe.
type folderProbe struct {
	judged chan struct{} // closed when it has been answered or counts as hung
	ended  chan struct{}
}

// probeSender makes a call, and waits for as long as its connection lasts.
type probeSender func(fn func(*golibvirt.Libvirt) error) error

func (h *host) sendShared(fn func(*golibvirt.Libvirt) error) error {
	return h.doShared(h.background, untilAnswered, fn)
}

// sendApart is for probes of calls that may have all slots of the shared session.
func (h *host) sendApart(fn func(*golibvirt.Libvirt) error) error {
	return h.withSpareSessionWithin(h.background, untilAnswered, func(s *session) error { return fn(s.rpc) })
}

// ProbePools finds out which pools hang, before any call waits for one. Each is probed until it has answered once; from
// then on a slow call is the sign. If the list of pools is locked, no probe is possible. A shared pool is then the
// likely cause and counts as hung, and the others are tried.
func (h *host) ProbePools(ctx context.Context, pools []hypervisor.Pool) {
	pools = slices.DeleteFunc(slices.Clone(pools), func(p hypervisor.Pool) bool {
		_, isProbed := h.hangs.probed.Load(path.Clean(p.Path))
		_, isHung := h.hangs.find(path.Clean(p.Path))
		return isProbed || isHung || isCeph(p) || isLogical(p) || !path.IsAbs(p.Path)
	})
	if len(pools) == 0 {
		return
	}
	h.probe(ctx, poolList, h.sendShared)
	list, isLocked := h.hangs.find(poolList)
	var wait sync.WaitGroup
	for _, p := range pools {
		if dir := path.Clean(p.Path); !isLocked {
			wait.Go(func() { h.probe(ctx, dir, h.sendShared) })
		} else if p.Shared {
			h.hangs.note(dir, list)
		}
	}
	wait.Wait()
}

// examineSlowCall looks for the hang behind a call that isn't answered yet. It looks repeatedly, because an NFS client
// may answer a probe from its cache for a minute. A search is slow whenever any pool is, which proves nothing.
func (h *host) examineSlowCall(need storageNeed, ended <-chan struct{}) {
	dir := need.dir
	for wait := h.opts.hangPatience(); dir != poolList && !hasEnded(ended); wait = min(2*wait, time.Hour) {
		if found, _ := h.hangs.find(dir); found.fault == hypervisor.PoolHung {
			return
		}
		h.probe(h.background, poolList, h.sendApart)
		if h.waitsForList(need) {
			return
		}
		if _, isLocked := h.hangs.find(poolList); isLocked {
			h.declareHang(dir, hang{hypervisor.PoolDriverHung, ended})
		} else if !hasEnded(ended) {
			h.probe(h.background, dir, h.sendApart)
		}
		select {
		case <-ended:
		case <-time.After(wait):
		}
	}
}

// checkPoolAnswers fails unless a pool, or the one that contains a subfolder, has answered a probe just now.
func (h *host) checkPoolAnswers(ctx context.Context, dir string) error {
	need, top := storageNeed{dir: dir, altersList: true}, dir
	if hypervisor.IsSubfolder(path.Base(dir)) {
		top = path.Dir(dir)
	}
	for _, probed := range []string{poolList, top} {
		if err := h.hangs.refusal(need); err != nil {
			return err
		}
		h.probe(ctx, probed, h.sendApart)
	}
	if err := h.hangs.refusal(need); err != nil {
		return err
	}
	if _, hasAnswered := h.hangs.probed.Load(top); !hasAnswered || ctx.Err() != nil {
		return &rpcconn.NotSentError{Err: cmp.Or(ctx.Err(), errors.New("a probe of its pool has got no answer"))}
	}
	return nil
}

// probe returns once a folder, or the list of pools, has answered or counts as hung.
func (h *host) probe(ctx context.Context, dir string, send probeSender) {
	if _, isLocked := h.hangs.find(poolList); isLocked {
		return
	}
	known, isOutstanding := h.hangs.probes.LoadOrStore(dir, &folderProbe{make(chan struct{}), make(chan struct{})})
	p := known.(*folderProbe)
	if !isOutstanding {
		go h.runProbe(dir, p, send)
	}
	select {
	case <-p.judged:
	case <-ctx.Done():
	}
}

func (h *host) runProbe(dir string, p *folderProbe, send probeSender) {
	found, absent := hang{hypervisor.PoolHung, p.ended}, path.Join(dir, probeName)
	if dir == poolList {
		found.fault, absent = hypervisor.PoolDriverHung, path.Join("/run", storagexml.TemporaryName(time.Now()))
	}
	judge := sync.OnceFunc(func() { close(p.judged) })
	defer judge()
	defer close(p.ended)
	defer h.hangs.probes.Delete(dir)
	h.hangs.probed.Delete(dir)
	isSilent := func() {
		for !hasEnded(p.ended) {
			if !h.hangs.isDeletingIn(dir) {
				h.declareHang(dir, found)
			}
			if _, isNoted := h.hangs.find(dir); isNoted || !pause(h.background, time.Second) {
				break
			}
		}
		judge()
	}
	for began, wait := time.Now(), rivalPatience/10; ; {
		err := send(func(rpc *golibvirt.Libvirt) error {
			defer time.AfterFunc(h.opts.hangPatience(), isSilent).Stop()
			text := storagexml.EncodePool(storagexml.TemporaryName(time.Now()), uuid.New(), absent)
			ref, err := rpc.StoragePoolCreateXML(text, 0)
			if err == nil { // Somebody has made that folder.
				return rpc.StoragePoolDestroy(ref)
			}
			return err
		})
		if dir == poolList || !reply.HasCode(err, golibvirt.ErrOperationFailed) {
			if err == nil || reply.Is(err) {
				h.hangs.probed.Store(dir, nil)
			}
			return
		}
		if time.Since(began) >= h.opts.stretch(rivalPatience) {
			h.hangs.note(dir, found)
			judge()
			wait = rivalInterval
		}
		if !pause(h.background, wait) {
			return
		}
	}
}
