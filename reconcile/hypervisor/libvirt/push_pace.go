package libvirt

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// pushPace keeps backup jobs to a bandwidth. QEMU counts holes against a job's speed, at which an empty disk of 4 TiB
// would take a day. So the speed rises while the targets grow by less than they may, and falls once they are ahead.
type pushPace struct {
	limit, speed int64 // bytes per second
	written      int64
	ahead        int64 // bytes that were written beyond the limit
}

// maxPushSpeed is more than QEMU reaches over holes.
const maxPushSpeed = 1 << 40

// next returns the speed for jobs that have written so much in all, after some more time has passed.
func (p *pushPace) next(written int64, passed time.Duration) int64 {
	added, allowed := max(0, written-p.written), int64(float64(p.limit)*passed.Seconds())
	p.written, p.ahead = written, max(0, p.ahead+added-allowed)
	switch {
	case p.ahead > p.limit:
		p.speed = p.limit / 4
	case p.ahead == 0 && added < allowed/2:
		p.speed = min(2*max(p.speed, p.limit), maxPushSpeed)
	case p.ahead > 0 || p.speed < p.limit:
		p.speed = p.limit
	}
	return p.speed
}

// pacePush adjusts the speed of the domain's backup jobs until stop is called. A poll's callback can't do that: it
// holds one of the connection's few slots, so several backups would wait for each other, and all other calls for them.
func (h *host) pacePush(ctx context.Context, dom golibvirt.Domain, disks []hypervisor.DiskCopy) (stop func()) {
	pace := pushPace{limit: sumOfLimits(disks)}
	if pace.limit == 0 {
		return func() {}
	}
	pacing, cancel := context.WithCancel(ctx)
	var pacer sync.WaitGroup
	pacer.Go(func() {
		for last, warned := time.Now(), false; pacing.Err() == nil; pause(pacing, progressInterval/5) {
			written, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
				return bitmaps{rpc, dom}.measureTargets(disks)
			})
			if err == nil {
				speed := pace.next(written, time.Since(last))
				last = time.Now()
				err = h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.shareSpeed(speed) })
			}
			if err != nil && !warned && pacing.Err() == nil {
				warned = true
				h.opts.Logger.Warn("a backup may exceed its bandwidth", "error", err)
			}
		}
	})
	return func() { cancel(); pacer.Wait() }
}

// sumOfLimits returns the bytes per second that the copies of a call share, or 0 for no limit.
func sumOfLimits(disks []hypervisor.DiskCopy) (sum int64) {
	for _, d := range disks {
		sum += d.BytesPerSecond
	}
	return sum
}

// measureTargets returns the room that the open targets take.
func (d bitmaps) measureTargets(disks []hypervisor.DiskCopy) (bytes int64, err error) {
	var nodes []struct {
		Drv, File string
		Image     struct {
			Length int64 `json:"virtual-size"`
		}
	}
	err = monitor(d).execute("query-named-block-nodes", arguments{"flat": true}, &nodes)
	for _, n := range nodes {
		if n.Drv == "file" && slices.ContainsFunc(disks, func(c hypervisor.DiskCopy) bool { return c.To == n.File }) {
			bytes += n.Image.Length
		}
	}
	return bytes, err
}

// shareSpeed divides a speed among the backup jobs that still copy.
func (d bitmaps) shareSpeed(speed int64) error {
	type job struct {
		Device, Type, Status string
		Speed                int64
	}
	var jobs []job
	err := monitor(d).execute("query-block-jobs", arguments{}, &jobs)
	isOurs := func(j job) bool { return strings.HasPrefix(j.Device, pushPrefix) }
	onlyOurs := slices.ContainsFunc(jobs, isOurs)
	jobs = slices.DeleteFunc(jobs, func(j job) bool {
		return j.Type != "backup" || j.Status != "running" || isOurs(j) != onlyOurs
	})
	for _, j := range jobs {
		if each := max(1, speed/int64(len(jobs))); err == nil && each != j.Speed { // The job may have ended by now.
			err = unlessRefused(d.run("block-job-set-speed", arguments{"device": j.Device, "speed": each}))
		}
	}
	return err
}
