package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

const procUpload = 208

// fakeVolume is a file of a fake libvirtd, which clients fill and read in pieces.
type fakeVolume struct {
	*fakeLibvirtd
	mu      sync.Mutex
	content []byte
	at      uint64 // where the open upload writes next
	ended   int    // counts the streams that clients have ended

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
	v.ended++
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
	data = data[:min(length, uint64(len(data)))]
	c.reply(call, nil)
	for len(data) > 0 {
		n := min(len(data), 256<<10)
		c.send(procDownload, typeStream, call.serial, statusContinue, data[:n])
		data = data[n:]
	}
	c.send(procDownload, typeStream, call.serial, statusContinue, nil)
}

// streamTo runs a compared upload into a fakeVolume by streams.
func streamTo(t *testing.T, h *host, v *fakeVolume, data []byte, size int64) error {
	u := newUpload(t.Context(), bytes.NewReader(data), size, nil)
	u.isCompared = true
	u.to = transferred{path: "/pool/data", ref: golibvirt.StorageVol{Name: "data"}, length: int64(len(v.content))}
	if err := h.onWay(t.Context(), u.to, writing, true, u.run); err != nil {
		return err
	}
	return u.checkNothingIsLeft()
}

// TestUploadComparedWhenTheHostFails: no copy counts that wasn't read back as it was sent, and nothing hangs.
func TestUploadComparedWhenTheHostFails(t *testing.T) {
	const size, patience = 9<<20 + 5, 3*time.Minute + rpcconn.StreamOpenGrace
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
		"less than was sent":  {func(v *fakeVolume) { v.content = make([]byte, size-1) }, "read back differs", 0},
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
		}, "no answer", patience},
		"silent at the end": {func(v *fakeVolume) {
			v.read = func(at uint64) bool { return at < 8<<20 }
		}, "no answer", patience},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
				v, began := newFakeVolume(f, size), time.Now()
				test.fault(v)
				err := streamTo(t, h, v, bytes.Repeat([]byte("novaplan!"), size/9+1)[:size], size)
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

func TestUploadComparedRefusesALongerSource(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		if err := streamTo(t, h, newFakeVolume(f, 10), make([]byte, 11), 10); !errors.Is(err, errSourceTooLong) {
			t.Errorf("got %v, want %v", err, errSourceTooLong)
		}
	})
}

// TestAConnectionStaysUntilItsStreamIsOpen: a libvirtd that is opening a stream for who hangs up crashes.
func TestAConnectionStaysUntilItsStreamIsOpen(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		v, opened := newFakeVolume(f, 10), 0
		ctx, cancel := context.WithCancel(t.Context())
		f.handle(procDownload, func(c *fakeClient, call packet) {
			cancel()
			time.Sleep(rpcconn.StreamOpenGrace / 2)
			if err := c.conn.SetDeadline(time.Time{}); err != nil {
				t.Errorf("hung up while a stream was being opened: %v", err)
			}
			opened++
			v.send(c, call)
		})
		if _, err := h.readRange(ctx, golibvirt.StorageVol{}, 0, 10); !errors.Is(err, context.Canceled) || opened != 1 {
			t.Errorf("%d streams opened, %v", opened, err)
		}
	})
}

// TestStreamsEndAndShareAConnection: libvirtd keeps the descriptors of a stream that isn't ended, and virtproxyd keeps
// every connection that had a stream.
func TestStreamsEndAndShareAConnection(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		v, clients := newFakeVolume(f, 10), map[*fakeClient]bool{}
		f.handle(procDownload, func(c *fakeClient, call packet) {
			clients[c] = true
			v.send(c, call)
		})
		for range 200 {
			if _, err := h.readRange(t.Context(), golibvirt.StorageVol{}, 0, 10); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		if len(clients) != 1 || v.ended != 200 {
			t.Errorf("%d connections have ended %d streams", len(clients), v.ended)
		}
	})
}

// memoryFile is a file behind a copier: it doesn't grow by writes, and can't be resized while it is open.
type memoryFile struct {
	mu      sync.Mutex
	content []byte
	written int64
	isOpen  bool
}

func (m *memoryFile) ReadAt(p []byte, at int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return copy(p, m.content[at:at+int64(len(p))]), nil
}

func (m *memoryFile) WriteAt(p []byte, at int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.written += int64(len(p))
	return copy(m.content[at:at+int64(len(p))], p), nil
}

func (m *memoryFile) Zero(at, length int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.content[at : at+length])
	return nil
}

func (*memoryFile) Flush() error { return nil }

func (m *memoryFile) way() way {
	return way{
		chunkBytes: 1 << 20, parallel: 3,
		open: func(fn func(volumeBytes) error) error {
			m.isOpen = true
			defer func() { m.isOpen = false }()
			return fn(m)
		},
		resize: func(length int64) error {
			if m.isOpen {
				return errors.New("it is open")
			}
			resized := make([]byte, length)
			copy(resized, m.content)
			m.content = resized
			return nil
		},
	}
}

// TestChunksArriveAsTheyWereSent fills a file that has other bytes, and reads it back.
func TestChunksArriveAsTheyWereSent(t *testing.T) {
	for _, c := range []struct{ had, size, written int64 }{
		{1, 5<<20 + 7, 1<<20 + 7}, {3<<20 + 1, 5 << 20, 2 << 20}, {7 << 20, 2<<20 + 1, 1<<20 + 1},
		{1, hypervisor.UntilEOF, leastGrowth}, {1, hypervisor.UntilEOF, leastGrowth + 3},
	} {
		data := make([]byte, max(c.size, c.written))
		data[3], data[len(data)-1] = 1, byte(len(data))
		file := &memoryFile{content: bytes.Repeat([]byte{9}, int(c.had))}
		want := append(slices.Clip(data), file.content[min(int(c.had), len(data)):]...)
		u := newUpload(t.Context(), bytes.NewReader(data), c.size, nil)
		u.to = transferred{path: "/pool/data", length: c.had}
		var got bytes.Buffer
		err := cmp.Or(u.run(file.way()),
			download(t.Context(), file.way(), 0, int64(len(file.content)), newStreamWriter(&got, nil)))
		if err != nil || !bytes.Equal(got.Bytes(), want) || file.written != c.written {
			t.Errorf("%+v: %d bytes after writing %d: %v", c, got.Len(), file.written, err)
		}
	}
}

// holeyReader is a source that knows its holes, and counts what is read.
type holeyReader struct {
	rest []byte
	read int
}

func (r *holeyReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.rest)
	r.rest, r.read = r.rest[n:], r.read+n
	return n, nil
}

func (r *holeyReader) SkipHole(unit, most int64) (int64, error) {
	n := min(int64(len(r.rest)-len(bytes.TrimLeft(r.rest, "\x00"))), most) / unit * unit
	r.rest = r.rest[n:]
	return n, nil
}

// TestUploadSkipsTheHolesOfItsSource, except where the file has had other bytes. They aren't hashed either.
func TestUploadSkipsTheHolesOfItsSource(t *testing.T) {
	for _, isHashed := range []bool{false, true} {
		data := make([]byte, 20<<20)
		data[9<<20+5] = 1
		source, file := &holeyReader{rest: data}, &memoryFile{content: bytes.Repeat([]byte{9}, 1<<20+1)}
		u, by := newUpload(t.Context(), source, int64(len(data)), nil), file.way()
		u.to, u.isCompared = transferred{path: "/pool/data", length: int64(len(file.content))}, true
		var hashed atomic.Int64
		if isHashed {
			by.hash = func(offset, length int64) (string, error) {
				hashed.Add(length)
				piece := make([]byte, length)
				_, err := file.ReadAt(piece, offset)
				return anyFrames.sum(piece), err
			}
		}
		err := cmp.Or(u.run(by), u.checkNothingIsLeft())
		if err != nil || !bytes.Equal(file.content, data) || source.read != 4<<20 || file.written != 1<<20+64<<10 ||
			isHashed && hashed.Load() != 4<<20-hypervisor.HeadBytes {
			t.Errorf("%d bytes were read, %d written and %d hashed: %v", source.read, file.written, hashed.Load(), err)
		}
	}
}

// corrupt changes one byte of what is written.
func corrupt(which uint64) func(uint64, []byte) {
	return func(at uint64, p []byte) {
		if which >= at && which < at+uint64(len(p)) {
			p[which-at]++
		}
	}
}
