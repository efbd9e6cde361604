package storagexml

import (
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A mirror of a quorum visits every part of the disk. Two incremental copies are therefore compared by a backup job,
// which visits only the clusters in a bitmap. QEMU has no command that makes a bitmap of a file's clusters. But a
// backup job in the mode "top" first lists them, and when it is cancelled it leaves those that it hasn't copied in its
// bitmap. A bitmap of its target has the others.

// listedBitmap is the name of each of those bitmaps.
const listedBitmap = "np-listed"

// Await calls poll until that fails or reports that a job is done.
type Await func(poll func() (done bool, err error)) error

// CompareLayers is CompareNodes for two qcow2 files of that length without backing files. It compares the clusters that
// either of them has, and its cost doesn't depend on the length.
func (m Monitor) CompareLayers(original, copied string, length, bytesPerSecond int64, await Await) error {
	if err := m.openQuorumOf(original, copied, length, bytesPerSecond); err != nil {
		return err
	}
	var parts []object
	for _, node := range []string{quorumNode, sinkNode, original, copied} {
		bitmap := object{"node": node, "name": listedBitmap}
		if err := m.run("block-dirty-bitmap-add", bitmap); err != nil {
			return err
		}
		if node != quorumNode {
			parts = append(parts, bitmap)
		}
	}
	var least int64
	for _, node := range []string{original, copied} {
		listed, err := m.listClusters(node, await)
		if err != nil {
			return err
		}
		least = max(least, listed)
	}
	err := m.run("block-dirty-bitmap-merge", object{"node": quorumNode, "target": listedBitmap, "bitmaps": parts})
	if err != nil {
		return err
	}
	err = m.run("blockdev-backup", object{
		"job-id": comparisonJob, "device": quorumNode, "target": sinkNode, "sync": "bitmap", "bitmap": listedBitmap,
		"bitmap-mode": "never", "auto-dismiss": false,
	})
	if err != nil {
		return err
	}
	job, err := m.findJob(comparisonJob)
	if err == nil && job.Total < least {
		return fmt.Errorf("%w: QEMU would compare only %d of %d bytes", hypervisor.ErrAborted, job.Total, least)
	}
	return err
}

// listClusters notes the clusters of a node in its bitmap and in that of the sink, and returns their bytes.
func (m Monitor) listClusters(node string, await Await) (bytes int64, err error) {
	const id = "np-list"
	err = m.run("blockdev-backup", object{
		"job-id": id, "device": node, "target": sinkNode, "sync": "top", "bitmap": listedBitmap,
		"bitmap-mode": "always", "speed": 1, "auto-dismiss": false,
	})
	if err != nil {
		return 0, err
	}
	err = await(func() (bool, error) {
		job, err := m.findJob(id)
		switch {
		case err != nil:
			return false, err
		case job.Status == "concluded": // If it couldn't read a cluster, neither can the comparison.
			bytes = job.Total
			return true, m.run("job-dismiss", object{"id": id})
		case job.Done > 0: // It copies only once its list is complete.
			_ = m.run("job-cancel", object{"id": id}) // The next poll tells.
		}
		return false, nil
	})
	return bytes, err
}
