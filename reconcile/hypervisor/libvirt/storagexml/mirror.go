package storagexml

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Monitor sends a QMP command to a domain's QEMU and returns the answer.
type Monitor func(command string) (string, error)

// MirrorBuffer returns the bytes of buffer for the mirror of a disk. QEMU skips holes one buffer at a time, so a large
// disk gets more than the default. A limited job pauses after each buffer, which must not look like a stall.
func MirrorBuffer(length, bytesPerSecond int64) int64 {
	buffer := min(length>>33, 256) << 20
	if bytesPerSecond > 0 {
		buffer = min(buffer, 16*bytesPerSecond)
	}
	return max(buffer, 16<<20)
}

// FinishMirror tells QEMU to copy what the mirror of the disk dev still lacks, and then to end it. It doesn't wait.
// libvirt 7.0 has no call for this: it aborts with job-cancel, which drops those writes and leaves a torn copy.
func (m Monitor) FinishMirror(dev string) error {
	var jobs []struct {
		Device string `json:"device"`
		Ready  bool   `json:"ready"`
	}
	if err := m.Execute(`{"execute":"query-block-jobs"}`, &jobs); err != nil {
		return err
	}
	for _, job := range jobs {
		if job.Ready && strings.HasPrefix(job.Device, "copy-"+dev+"-") {
			command := fmt.Sprintf(`{"execute":"block-job-cancel","arguments":{"device":%q}}`, job.Device)
			return m.Execute(command, &struct{}{})
		}
	}
	return fmt.Errorf("%w: QEMU has no complete mirror of %s", hypervisor.ErrAborted, dev)
}

// Execute decodes the result of a command. libvirt passes on QEMU's refusal as an ordinary answer without a result.
func (m Monitor) Execute(command string, result any) error {
	text, err := m(command)
	if err != nil {
		return err
	}
	var answer struct {
		Return json.RawMessage `json:"return"`
	}
	if json.Unmarshal([]byte(text), &answer) != nil || json.Unmarshal(answer.Return, result) != nil {
		return fmt.Errorf("%w: QEMU answers %s", hypervisor.ErrAborted, text)
	}
	return nil
}
