package libvirt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// libvirt's job in push mode can't use a mark in memory, or skip the holes of some of its disks. And a confined QEMU
// opens only the files that libvirt has labelled for it. So libvirt gets a job in pull mode whose scratch files are the
// targets, and jobs of our own fill them. Ours begin in one transaction, which is the instant of the backup.
//
// libvirt's job adds the old content of each block that the guest overwrites. If that happened before our instant, the
// block is dirty and our job replaces it. Otherwise it is what the block held at our instant.

// pushPrefix and the name of a target's node name our job, and the node through which that writes. QEMU lets no second
// job have the target's own node.
const pushPrefix = "np-to-"

// beginOwnJobs is beginPull for copies that need our jobs.
func (d bitmaps) beginOwnJobs(copies []backupCopy, mark, server string) error {
	if err := d.gatherMarks(copies); err != nil {
		return err
	}
	if err := d.beginPull(copies, mark, server); err != nil {
		return err
	}
	var actions []arguments
	for _, c := range copies {
		target, err := d.targetNode(c)
		if err != nil {
			return err
		}
		name := pushPrefix + target
		err = d.run("blockdev-add",
			arguments{"driver": "raw", "node-name": name, "file": target, "detect-zeroes": "on"})
		if err != nil {
			return err
		}
		job := arguments{
			"job-id": name, "device": c.node, "target": name, "sync": "full", "speed": c.speed, "auto-dismiss": false,
		}
		if c.since != "" { // The mark stays as it is, because this backup may never be recorded.
			job["sync"], job["bitmap"], job["bitmap-mode"] = "bitmap", c.since, "never"
		} else if c.skipsHoles { // The data of its backing files is cached afterwards.
			job["sync"] = "top"
		}
		actions = append(actions, arguments{"type": "blockdev-backup", "data": job})
	}
	err := d.run("transaction", arguments{"actions": actions})
	if errors.Is(err, hypervisor.ErrAborted) { // Without the marks, the next attempt needs no such jobs.
		for _, c := range copies {
			err = errors.Join(err, d.dropFromMemory([]string{c.since}))
		}
	}
	return err
}

// gatherMarks adds to the mark in each disk's topmost file the parts that its backing files have, as after a snapshot.
// Our jobs read only that one.
func (d bitmaps) gatherMarks(copies []backupCopy) error {
	disks, nodes, err := d.listDisks()
	for _, c := range copies {
		if parts := partsBelow(disks[c.dev], nodes, c.since); err == nil && !c.inMemory && parts != nil {
			err = d.run("block-dirty-bitmap-merge", arguments{"node": c.node, "target": c.since, "bitmaps": parts})
		}
	}
	return err
}

// partsBelow returns the parts of a mark that the backing files of a disk have, as QEMU's merge takes them.
func partsBelow(disk domainxml.LiveDisk, nodes map[string][]bitmap, mark string) (parts []arguments) {
	for _, below := range disk.Backing {
		if hasMark(nodes[below.Node()], mark) {
			parts = append(parts, arguments{"node": below.Node(), "name": mark})
		}
	}
	return parts
}

// pushJob is one of our jobs as QEMU describes it.
type pushJob struct {
	ID, Status, Error string
	Done              int64 `json:"current-progress"`
	Total             int64 `json:"total-progress"`
}

func (j pushJob) isRunning() bool { return j.Status != "concluded" }

func (d bitmaps) listOwnJobs() (jobs []pushJob, err error) {
	err = monitor(d).execute("query-jobs", arguments{}, &jobs)
	return slices.DeleteFunc(jobs, func(j pushJob) bool { return !strings.HasPrefix(j.ID, pushPrefix) }), err
}

// pollOwnJobs reports whether the jobs of these copies have succeeded. It fails if libvirt's job has ended.
func (d bitmaps) pollOwnJobs(copies []backupCopy, progress func(hypervisor.JobProgress)) (bool, error) {
	jobs, err := d.listOwnJobs()
	if err != nil {
		return false, err
	}
	var sum hypervisor.JobProgress
	for _, c := range copies {
		target, err := d.targetNode(c)
		if err != nil {
			return false, err
		}
		at := slices.IndexFunc(jobs, func(j pushJob) bool { return j.ID == pushPrefix+target })
		if at < 0 {
			return false, errCopyEnded
		}
		if jobs[at].Error != "" {
			return false, copyFailure(jobs[at].Error)
		}
		sum.BytesDone, sum.BytesTotal = sum.BytesDone+jobs[at].Done, sum.BytesTotal+jobs[at].Total
	}
	sum.BytesRemaining = sum.BytesTotal - sum.BytesDone
	if progress != nil {
		progress(sum)
	}
	return !slices.ContainsFunc(jobs, pushJob.isRunning), nil
}

// whilePulling calls fill, and then ends the job in pull mode that has a copy. It waits until the targets are closed.
func (h *host) whilePulling(ctx context.Context, dom golibvirt.Domain, c backupCopy, fill func() error) error {
	// The domain has another ID after each start.
	run, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.Domain, error) {
		return rpc.DomainLookupByUUID(dom.UUID)
	})
	if err == nil {
		err = fill()
	}
	if reply.HasCode(err, golibvirt.ErrNoDomainBackup, golibvirt.ErrOperationInvalid) {
		err = errCopyEnded
	}
	if err != nil { // libvirt's job never ends by itself, and a controller that is stopping won't call EndCopy.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), h.opts.stretch(cleanupTimeout))
		defer cancel()
	}
	abort := func(d bitmaps) error {
		if _, err := d.targetNode(c); err != nil { // It may be another job by now.
			return err
		}
		return d.rpc.DomainAbortJob(dom)
	}
	if err = cmp.Or(err, h.endOwnJobs(ctx, dom), h.onBitmaps(ctx, dom, abort)); err != nil {
		return err
	}
	return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		if isClosed, err := pollAborted(rpc, dom); !isClosed {
			return false, err
		}
		// The ID shows that QEMU has lived until then.
		now, err := rpc.DomainLookupByUUID(dom.UUID)
		if err == nil && now.ID != run.ID {
			err = errCopyEnded
		}
		return true, err
	})
}

// pollAborted reports whether a backup job that was aborted is gone, and its files are closed.
func pollAborted(rpc *golibvirt.Libvirt, dom golibvirt.Domain) (bool, error) {
	if job, err := readJobStats(rpc, dom); err != nil || job.operation == golibvirt.DomainJobOperationStrBackup {
		return false, err
	}
	_, err := bitmaps{rpc, dom}.list() // libvirt closes the files before it passes on another command.
	return err == nil, err
}

// endOwnJobs removes our jobs and their nodes, if there are any. libvirt can't close the targets before that.
func (h *host) endOwnJobs(ctx context.Context, dom golibvirt.Domain) error {
	err := h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		d := bitmaps{rpc, dom}
		jobs, err := d.listOwnJobs()
		for _, j := range jobs {
			if j.isRunning() { // QEMU refuses if the job has just ended.
				err = cmp.Or(err, unlessRefused(d.run("job-cancel", arguments{"id": j.ID})))
			} else {
				err = cmp.Or(err, d.run("job-dismiss", arguments{"id": j.ID}))
			}
		}
		if err != nil || slices.ContainsFunc(jobs, pushJob.isRunning) {
			return false, err
		}
		return true, d.deleteOwnNodes()
	})
	if isMonitorDenied(err) {
		return nil
	}
	return err
}

// deleteOwnNodes also closes the targets that libvirt has had to leave open because somebody aborted its job first.
// QEMU refuses that for those that the job still has.
func (d bitmaps) deleteOwnNodes() error {
	nodes, err := d.list()
	remove := func(node string) error { return d.run("blockdev-del", arguments{"node-name": node}) }
	for name := range nodes {
		if target, ours := strings.CutPrefix(name, pushPrefix); ours && err == nil {
			err = cmp.Or(remove(name), unlessRefused(remove(target)),
				unlessRefused(remove(strings.TrimSuffix(target, "format")+"storage")))
		}
	}
	return err
}
