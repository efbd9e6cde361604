package libvirt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

const procUpload = 208

// fakeVolume is a file of a fake libvirtd, which clients fill and read in pieces.
type fakeVolume struct {
	*fakeLibvirtd
	mu      sync.Mutex
	content []byte
	at      uint64 // where the open upload writes next

	busy  int                       // so many uploads are refused first
	write func(at uint64, p []byte) // what becomes of a piece before it is written
	read  func(at uint64) bool      // whether a download is answered
}

func newFakeVolume(f *fakeLibvirtd, size int) *fakeVolume {
	v := &fakeVolume{
		fakeLibvirtd: f, content: make([]byte, size), write: func(uint64, []byte) {}, read: func(uint64) bool {
			return true
		},
	}
	f.handle(procUpload, v.open)
	f.handle(procDownload, v.send)
	f.set(func() { f.streamed = v.take })
	return v
}

// offset reads the arguments that uploads and downloads end with: offset, length, flags.
func offset(call packet) (at, length uint64) {
	end := call.payload[len(call.payload)-20:]
	return binary.BigEndian.Uint64(end), binary.BigEndian.Uint64(end[8:])
}

func (v *fakeVolume) open(c *fakeClient, call packet) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.busy > 0 {
		v.busy--
		c.fail(call, uint32(golibvirt.ErrOperationInvalid), "volume 'data' is still in use.")
		return
	}
	v.at, _ = offset(call)
	c.reply(call, nil)
}

func (v *fakeVolume) take(c *fakeClient, piece packet) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if piece.status == statusContinue {
		v.write(v.at, piece.payload)
		v.at += uint64(copy(v.content[v.at:], piece.payload))
		return
	}
	c.send(procUpload, typeStream, piece.serial, statusOK, nil) // A reply would open another stream.
}

func (v *fakeVolume) send(c *fakeClient, call packet) {
	at, length := offset(call)
	if !v.read(at) {
		return
	}
	v.mu.Lock()
	data := bytes.Clone(v.content[at:])
	v.mu.Unlock()
	if length > 0 {
		data = data[:length]
	}
	c.reply(call, nil)
	for len(data) > 0 {
		n := min(len(data), 256<<10)
		c.send(procDownload, typeStream, call.serial, statusContinue, data[:n])
		data = data[n:]
	}
	c.send(procDownload, typeStream, call.serial, statusContinue, nil)
}

// TestUploadComparedWhenTheHostFails: no copy counts that wasn't read back as it was sent, and nothing hangs.
func TestUploadComparedWhenTheHostFails(t *testing.T) {
	const size = 9<<20 + 5
	for name, test := range map[string]struct {
		fault func(v *fakeVolume)
		want  string // in the error; nothing: none
		after time.Duration
	}{
		"whole":               {func(*fakeVolume) {}, "", 0},
		"in use for a moment": {func(v *fakeVolume) { v.busy = 3 }, "", time.Second},
		"in use for ever":     {func(v *fakeVolume) { v.busy = 1 << 30 }, "still in use", busyTimeout + time.Second},
		"the first byte":      {func(v *fakeVolume) { v.write = corrupt(0) }, "read back differs", 0},
		"the last byte":       {func(v *fakeVolume) { v.write = corrupt(size - 1) }, "read back differs", 0},
		"more than was sent":  {func(v *fakeVolume) { v.content = make([]byte, size+1) }, "read back differs", 0},
		"cut while writing": {func(v *fakeVolume) {
			v.write = func(at uint64, _ []byte) {
				if at > 5<<20 {
					go v.hangUp()
				}
			}
		}, "host kvm1: upload", 0},
		"cut while reading": {func(v *fakeVolume) {
			v.read = func(uint64) bool { v.hangUp(); return false }
		}, "host kvm1: upload", 0},
		"silent from the start": {func(v *fakeVolume) {
			v.read = func(uint64) bool { return false }
		}, "nothing moved", 2*time.Minute + rpcconn.StreamOpenGrace},
		"silent at the end": {func(v *fakeVolume) {
			v.read = func(at uint64) bool { return at < 8<<20 }
		}, "nothing moved", 2*time.Minute + rpcconn.StreamOpenGrace},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
				test.fault(newFakeVolume(f, size))
				began := time.Now()
				data := bytes.Repeat([]byte("novaplan!"), size/9+1)[:size]
				err := newComparedUpload(h, golibvirt.StorageVol{}, bytes.NewReader(data), size, nil).run(t.Context())
				if !errors.Is(err, errReadBackDiffers) {
					err = h.failChange("upload", err)
				}
				if test.want == "" && err != nil ||
					test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
					t.Errorf("got %v, want %q", err, test.want)
				}
				if took := time.Since(began); took > test.after {
					t.Errorf("it took %s, want at most %s", took, test.after)
				}
			})
		})
	}
}

// TestAConnectionStaysUntilItsStreamIsOpen: a libvirtd that is opening a stream for who hangs up crashes.
func TestAConnectionStaysUntilItsStreamIsOpen(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		v := newFakeVolume(f, 10)
		opened := 0
		f.handle(procDownload, func(c *fakeClient, call packet) {
			time.Sleep(rpcconn.StreamOpenGrace / 2)
			if err := c.conn.SetDeadline(time.Time{}); err != nil {
				t.Errorf("hung up while a stream was being opened: %v", err)
			}
			opened++
			v.send(c, call)
		})
		err := newComparedUpload(h, golibvirt.StorageVol{}, bytes.NewReader(make([]byte, 11)), 10, nil).run(t.Context())
		if !errors.Is(err, errSourceTooLong) || opened != 1 {
			t.Errorf("%d streams opened, %v; want %v", opened, err, errSourceTooLong)
		}
	})
}

// corrupt changes one byte of what is written.
func corrupt(which uint64) func(uint64, []byte) {
	return func(at uint64, p []byte) {
		if which >= at && which < at+uint64(len(p)) {
			p[which-at]++
		}
	}
}
