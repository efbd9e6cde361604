package storagexml

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// comparisonJob is the ID of QEMU's job that compares two disks.
const comparisonJob = "np-compare"

// A comparison copies one of these nodes into the other.
const (
	quorumNode = "np-both"
	sinkNode   = "np-nothing"
)

// BeginComparison starts to compare a range of a file with the domain's read-only disk, for which libvirt has no call.
// QEMU mirrors a quorum of both into nothing, and a read of the quorum fails where they differ. A speed of 0 means no
// limit. It applies to reads of the file, because a limit of the job would count holes too.
//
// The file is the domain's first disk, which keeps it locked. A quorum admits no writer, so it opens the file anew.
func (m Monitor) BeginComparison(file string, offset, length, bytesPerSecond int64) error {
	var drives []drive
	if err := m.Execute(`{"execute":"query-block"}`, &drives); err != nil {
		return err
	}
	drives = slices.DeleteFunc(drives, func(d drive) bool { return !d.Inserted.ReadOnly || d.isVirtio(0) })
	if len(drives) != 1 {
		return fmt.Errorf("%w: QEMU has %d read-only disks to compare with", hypervisor.ErrAborted, len(drives))
	}
	original := object{"driver": "raw", "offset": offset, "size": length, "file": reopened(file)}
	if err := m.openQuorum(original, drives[0].Inserted.Node, length, bytesPerSecond); err != nil {
		return err
	}
	return m.mirrorQuorum(quorumNode, length, bytesPerSecond)
}

// CompareNodes is BeginComparison for the first bytes of two read-only nodes.
func (m Monitor) CompareNodes(original, copied string, length, bytesPerSecond int64) error {
	if err := m.openQuorumOf(original, copied, length, bytesPerSecond); err != nil {
		return err
	}
	return m.mirrorQuorum(quorumNode, length, bytesPerSecond)
}

// CompareChain is CompareNodes for a range of a qcow2 file of that length with its backing files. The window on the
// range lies over the quorum, because QEMU sees no holes in backing files through a window.
func (m Monitor) CompareChain(original, copied string, length int64, r hypervisor.Range) error {
	const window = "np-window"
	err := m.openQuorum(original, object{"driver": "raw", "size": length, "file": copied}, r.Length, 0)
	if err == nil {
		err = m.run("blockdev-add", object{
			"driver": "raw", "node-name": window, "read-only": true, "file": quorumNode, "offset": r.Offset, "size": r.Length,
		})
	}
	if err != nil {
		return err
	}
	return m.mirrorQuorum(window, r.Length, 0)
}

// openQuorumOf is openQuorum for the first bytes of two nodes.
func (m Monitor) openQuorumOf(original, copied string, length, bytesPerSecond int64) error {
	return m.openQuorum(object{"driver": "raw", "size": length, "file": original},
		object{"driver": "raw", "size": length, "file": copied}, length, bytesPerSecond)
}

// openQuorum adds quorumNode and sinkNode.
func (m Monitor) openQuorum(original, copied any, length, bytesPerSecond int64) error {
	original, err := m.limit(original, bytesPerSecond)
	if err != nil {
		return err
	}
	err = m.run("blockdev-add", object{
		"driver": "quorum", "node-name": quorumNode, "read-only": true, "vote-threshold": 2,
		"children": []any{original, copied},
	})
	if err != nil {
		return err
	}
	// The null driver can't skip holes, so for each run of them QEMU zeroes as much memory as one write may have. That
	// is 16 MiB, which takes far longer than all else. blkdebug lowers it for runs that are shorter than
	// opt-write-zero.
	err = m.run("blockdev-add", object{
		"driver": "blkdebug", "node-name": sinkNode, "image": object{"driver": "null-co", "size": length},
		"max-transfer": 256 << 10, "opt-write-zero": 1 << 30,
	})
	if err != nil { // QEMU can be built without that driver.
		return m.run("blockdev-add", object{"driver": "null-co", "node-name": sinkNode, "size": length})
	}
	return nil
}

// mirrorQuorum starts to read all of quorumNode, or of a window on it. Each buffer of holes has its cost, so the buffer
// is that of a larger disk.
func (m Monitor) mirrorQuorum(node string, length, bytesPerSecond int64) error {
	return m.run("blockdev-mirror", object{
		"job-id": comparisonJob, "device": node, "target": sinkNode, "sync": "full", "auto-dismiss": false,
		"buf-size": MirrorBuffer(16*length, bytesPerSecond),
	})
}

// PollComparison returns the progress of the comparison in bytes, and whether it has ended without a difference.
func (m Monitor) PollComparison() (done, total int64, equal bool, err error) {
	job, err := m.findJob(comparisonJob)
	switch {
	case err != nil:
		return 0, 0, false, err
	case job.Error != "":
		return 0, 0, false, fmt.Errorf("%w: the copy differs or can't be read: %s", hypervisor.ErrAborted, job.Error)
	case job.Status == "concluded" && job.Type == "backup":
		return job.Done, job.Total, true, nil
	case job.Status == "concluded": // A mirror that has read everything stays ready.
		return 0, 0, false, fmt.Errorf("%w: the comparison has ended early", hypervisor.ErrAborted)
	}
	return job.Done, job.Total, job.Status == "ready", nil
}

// jobState is an entry of query-jobs.
type jobState struct {
	ID     string `json:"id"`
	Type   string `json:"type"`
	Status string `json:"status"`
	Error  string `json:"error"`
	Done   int64  `json:"current-progress"`
	Total  int64  `json:"total-progress"`
}

func (m Monitor) findJob(id string) (jobState, error) {
	var jobs []jobState
	if err := m.Execute(`{"execute":"query-jobs"}`, &jobs); err != nil {
		return jobState{}, err
	}
	if at := slices.IndexFunc(jobs, func(job jobState) bool { return job.ID == id }); at >= 0 {
		return jobs[at], nil
	}
	return jobState{}, fmt.Errorf("%w: QEMU's job %s has vanished", hypervisor.ErrAborted, id)
}
