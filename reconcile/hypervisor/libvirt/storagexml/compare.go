package storagexml

import (
	"encoding/json"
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
// The file is the domain's writable disk, which keeps it locked. A quorum admits no writer, so it opens the file anew.
func (m Monitor) BeginComparison(file string, offset, length, bytesPerSecond int64) error {
	type drive struct {
		Inserted struct {
			Node     string `json:"node-name"`
			ReadOnly bool   `json:"ro"`
		} `json:"inserted"`
	}
	var drives []drive
	if err := m.Execute(`{"execute":"query-block"}`, &drives); err != nil {
		return err
	}
	drives = slices.DeleteFunc(drives, func(d drive) bool { return !d.Inserted.ReadOnly })
	if len(drives) != 1 {
		return fmt.Errorf("%w: QEMU has %d read-only disks to compare with", hypervisor.ErrAborted, len(drives))
	}
	name, _ := json.Marshal(file) // Texts always encode.
	original := fmt.Sprintf(`{"driver":"throttle","throttle-group":"np-limit","file":{"driver":"raw","offset":%d,`+
		`"size":%d,"file":{"driver":"file","filename":%s,"locking":"off"}}}`, offset, length, name)
	for _, command := range []string{
		fmt.Sprintf(`{"execute":"object-add","arguments":{"qom-type":"throttle-group","id":"np-limit",`+
			`"limits":{"bps-read":%d}}}`, bytesPerSecond),
		fmt.Sprintf(`{"execute":"blockdev-add","arguments":{"driver":"quorum","node-name":"np-both",`+
			`"read-only":true,"vote-threshold":2,"children":[%s,%q]}}`, original, drives[0].Inserted.Node),
		fmt.Sprintf(`{"execute":"blockdev-add","arguments":{"driver":"null-co","node-name":"np-nothing","size":%d}}`,
			length),
		fmt.Sprintf(`{"execute":"blockdev-mirror","arguments":{"job-id":%q,"device":"np-both","target":"np-nothing",`+
			`"sync":"full","auto-dismiss":false,"buf-size":%d}}`, comparisonJob, MirrorBuffer(length, bytesPerSecond)),
	} {
		if err := m.Execute(command, &struct{}{}); err != nil {
			return err
		}
	}
	return nil
}

// PollComparison returns the progress of the comparison in bytes, and whether it has ended without a difference.
func (m Monitor) PollComparison() (done, total int64, equal bool, err error) {
	var jobs []struct {
		ID     string `json:"id"`
		Status string `json:"status"`
		Error  string `json:"error"`
		Done   int64  `json:"current-progress"`
		Total  int64  `json:"total-progress"`
	}
	if err := m.Execute(`{"execute":"query-jobs"}`, &jobs); err != nil {
		return 0, 0, false, err
	}
	for _, job := range jobs {
		switch {
		case job.ID != comparisonJob:
		case job.Error != "":
			return 0, 0, false, fmt.Errorf("%w: the copy differs or can't be read: %s", hypervisor.ErrAborted,
				job.Error)
		case job.Status != "concluded": // A mirror that has read everything stays ready.
			return job.Done, job.Total, job.Status == "ready", nil
		}
	}
	return 0, 0, false, fmt.Errorf("%w: the comparison has vanished", hypervisor.ErrAborted)
}
