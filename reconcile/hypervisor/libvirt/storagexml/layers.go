package storagexml

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// CopierNodes returns the names of the nodes of a copier's first n disks.
func (m Monitor) CopierNodes(n int) ([]string, error) {
	var drives []drive
	if err := m.Execute(`{"execute":"query-block"}`, &drives); err != nil {
		return nil, err
	}
	nodes := make([]string, n)
	for i := range nodes {
		at := slices.IndexFunc(drives, func(d drive) bool { return d.isVirtio(i) })
		if at < 0 {
			return nil, fmt.Errorf("%w: QEMU shows no disk %d", hypervisor.ErrAborted, i)
		}
		nodes[i] = drives[at].Inserted.Node
	}
	return nodes, nil
}

// drive is an entry of query-block.
type drive struct {
	Device   string `json:"qdev"`
	Inserted struct {
		Node     string `json:"node-name"`
		ReadOnly bool   `json:"ro"`
	} `json:"inserted"`
}

func (d drive) isVirtio(n int) bool {
	return strings.Contains(d.Device, fmt.Sprintf("/virtio-disk%d/", n))
}

// reopened returns the options that open a file of the domain anew. Its disk keeps it locked.
func reopened(file string) object {
	return object{"driver": "file", "filename": file, "locking": "off"}
}

// limit returns a node that reads another at a speed. A limit of a job would count holes too. 0 means no limit.
func (m Monitor) limit(node any, bytesPerSecond int64) (any, error) {
	if bytesPerSecond == 0 {
		return node, nil
	}
	return object{"driver": "throttle", "throttle-group": "np-limit", "file": node}, m.run("object-add",
		object{"qom-type": "throttle-group", "id": "np-limit", "limits": object{"bps-read": bytesPerSecond}})
}

// packingJob is the ID of the jobs that make a compressed file, one after the other.
const packingJob = "np-pack"

// BeginZstdFormat starts to turn an empty qcow2 file into one that compresses with zstd. libvirt's use zlib.
func (m Monitor) BeginZstdFormat(file string, bytes int64) error {
	return m.run("blockdev-create", object{"job-id": packingJob, "options": object{
		"driver": "qcow2", "file": reopened(file), "size": bytes, "compression-type": "zstd",
	}})
}

// OpenForPacking opens the source and the target of a compression, which are qcow2 files.
func (m Monitor) OpenForPacking(from, to string, bytesPerSecond int64) error {
	source, err := m.limit(reopened(from), bytesPerSecond)
	for _, node := range []object{
		{"driver": "qcow2", "node-name": "np-plain", "backing": nil, "file": source, "read-only": true},
		{"driver": "qcow2", "node-name": "np-packed", "backing": nil, "file": reopened(to)},
	} {
		if err == nil {
			err = m.run("blockdev-add", node)
		}
	}
	return err
}

// BeginPacking starts to compress the clusters that the source has, one by one. Those of zeros stay marked so.
func (m Monitor) BeginPacking() error {
	return m.run("blockdev-backup", object{
		"job-id": packingJob, "device": "np-plain", "target": "np-packed", "sync": "top", "compress": true,
		"auto-dismiss": false,
	})
}

// BeginPackingAll is BeginPacking for a full copy of a disk of that size. Most of its clusters may be zeros, which a
// mirror passes in long runs. That needs whole clusters, and QEMU's filter that compresses.
func (m Monitor) BeginPackingAll(bytes, bytesPerSecond int64) error {
	const cluster = 64 << 10
	if bytes%cluster != 0 ||
		m.run("blockdev-add", object{"driver": "compress", "node-name": "np-packer", "file": "np-packed"}) != nil {
		return m.BeginPacking()
	}
	return m.run("blockdev-mirror", object{
		"job-id": packingJob, "device": "np-plain", "target": "np-packer", "sync": "top", "granularity": cluster,
		"buf-size": MirrorBuffer(bytes, bytesPerSecond), "auto-dismiss": false,
	})
}

// PollPacking returns the progress of the job that formats or packs, and whether it is complete.
func (m Monitor) PollPacking() (done, total int64, complete bool, err error) {
	job, err := m.findJob(packingJob)
	switch {
	case err != nil:
	case job.Error != "":
		err = fmt.Errorf("%w: %s", hypervisor.ErrAborted, job.Error)
	case job.Status == "ready": // A mirror that is cancelled now ends with a complete target.
		_ = m.run("block-job-cancel", object{"device": packingJob}) // The next poll tells.
	case job.Status == "concluded":
		complete, err = true, m.run("job-dismiss", object{"id": packingJob})
	}
	return job.Done, job.Total, complete, err
}

// ClosePacked flushes and closes the target of BeginPacking.
func (m Monitor) ClosePacked() error {
	_ = m.run("blockdev-del", object{"node-name": "np-packer"}) // If it is there and stays, the next command fails.
	return m.run("blockdev-del", object{"node-name": "np-packed"})
}
