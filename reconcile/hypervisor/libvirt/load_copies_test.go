package libvirt

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// forgetfulDevice acknowledges one kind of request without doing it.
type forgetfulDevice struct {
	content []byte
	forgets string
}

func (d forgetfulDevice) Size() int64 { return int64(len(d.content)) }

func (d forgetfulDevice) ReadAt(p []byte, at int64) (int, error) { return copy(p, d.content[at:]), nil }

func (d forgetfulDevice) WriteAt(p []byte, at int64) (int, error) {
	if d.forgets != "writes" {
		copy(d.content[at:], p)
	}
	return len(p), nil
}

func (d forgetfulDevice) Zero(at, length int64) error {
	if d.forgets != "zeros" {
		clear(d.content[at:][:length])
	}
	return nil
}

func (d forgetfulDevice) Flush() error {
	if d.forgets == "flushes" {
		return hypervisor.ErrNoSpace
	}
	return nil
}

func TestLoadIsVerified(t *testing.T) {
	data := bytes.Repeat([]byte{7}, 512)
	file := append(make([]byte, 1536), data...) // a qcow2 file with the second of four sectors
	for at, v := range map[int]uint64{0: 0x514649fb<<32 | 3, 16: 9, 24: 2048, 32: 1, 40: 512, 512: 1024, 1032: 1536} {
		binary.BigEndian.PutUint64(file[at:], v)
	}
	read := func(_ context.Context, use func(io.Reader) error) error { return use(bytes.NewReader(file)) }
	for forgets, want := range map[string]error{
		"nothing": nil, "writes": errReadBackDiffers, "zeros": errReadBackDiffers, "flushes": hypervisor.ErrNoSpace,
	} {
		to := forgetfulDevice{bytes.Repeat([]byte{0xee}, 4096), forgets}
		var l loading
		l.Copies, l.To.Path = []hypervisor.StoredCopy{read}, "/dev/vg/a"
		if err := l.fill(t.Context(), to, nil); !errors.Is(err, want) {
			t.Errorf("a device that forgets %s: %v", forgets, err)
		}
		if want == nil && !bytes.Equal(to.content, slices.Concat(make([]byte, 512), data, make([]byte, 3072))) {
			t.Errorf("the volume holds %x", to.content)
		}
	}
}
