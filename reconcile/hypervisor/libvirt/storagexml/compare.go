package storagexml

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// comparisonJob is the ID of QEMU's job that compares two disks.
const comparisonJob = "np-compare"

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
	return m.compare(original, drives[0].Inserted.Node, length, bytesPerSecond)
}

// CompareNodes is BeginComparison for the first bytes of two read-only nodes.
func (m Monitor) CompareNodes(original, copied string, length, bytesPerSecond int64) error {
	return m.compare(object{"driver": "raw", "size": length, "file": original},
		object{"driver": "raw", "size": length, "file": copied}, length, bytesPerSecond)
}

func (m Monitor) compare(original, copied any, length, bytesPerSecond int64) error {
	original, err := m.limit(original, bytesPerSecond)
	for _, node := range []object{
		{"driver": "quorum", "node-name": "np-both", "read-only": true, "vote-threshold": 2,
			"children": []any{original, copied}},
		{"driver": "null-co", "node-name": "np-nothing", "size": length},
	} {
		if err == nil {
			err = m.run("blockdev-add", node)
		}
	}
	if err != nil {
		return err
	}
	// For each buffer of holes QEMU zeroes 16 MiB of memory, because the target can't be told to skip them. So the buffer
	// is that of a larger disk.
	return m.run("blockdev-mirror", object{
		"job-id": comparisonJob, "device": "np-both", "target": "np-nothing", "sync": "full", "auto-dismiss": false,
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
	case job.Status == "concluded": // A mirror that has read everything stays ready.
		return 0, 0, false, fmt.Errorf("%w: the comparison has ended early", hypervisor.ErrAborted)
	}
	return job.Done, job.Total, job.Status == "ready", nil
}

// jobState is an entry of query-jobs.
type jobState struct {
	ID     string `json:"id"`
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
