package diskstream

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func prepare(t *testing.T, script string) {
	tooltest.Need(t, "qemu-img", "qemu-io", "qemu-nbd", "sh")
	t.Chdir(t.TempDir())
	run(t, script)
}

// stream has QEMU serve the file "disk", copies that into a file, and returns its length.
func stream(t *testing.T, to, bitmap string, room int64) int64 {
	t.Helper()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "socket"})
	must(t, err)
	defer listener.Close()
	socket, err := listener.File()
	must(t, err)
	command := "LISTEN_FDS=1 LISTEN_PID=$$ exec qemu-nbd --cache=unsafe -f qcow2 disk"
	if bitmap != "" {
		command += " -B " + bitmap
	}
	server := exec.CommandContext(t.Context(), "sh", "-c", command)
	server.ExtraFiles = []*os.File{socket}
	must(t, errors.Join(server.Start(), socket.Close()))
	conn, err := net.Dial("unix", "socket")
	must(t, err)
	defer func() { must(t, errors.Join(conn.Close(), server.Wait())) }()
	disk, err := nbd.Open(conn, "", nbd.Allocation, nbd.Bitmap(bitmap))
	must(t, err)
	l := NewLayout(disk.Size())
	if bitmap != "" {
		must(t, l.LimitToChanges(disk, bitmap, disk.Size()))
	}
	must(t, l.FindData(disk, room, func(int64) {}))
	var file bytes.Buffer
	must(t, l.Write(&file, disk, nil))
	if int64(file.Len()) != l.Length() {
		t.Errorf("%d bytes were announced, and %d written", l.Length(), file.Len())
	}
	must(t, os.WriteFile(to, file.Bytes(), 0o600))
	run(t, "qemu-img check "+to)
	return l.Length()
}

func TestQEMUReadsFullAndIncrementalFiles(t *testing.T) {
	prepare(t, `qemu-img create -f qcow2 disk $((8 * 1024 * 1024 * 1024 + 512))
		qemu-io -t unsafe -c 'write -P 1 1000 3M' -c 'write -P 2 503M 18M' -c 'write -P 3 8G 512' disk
		qemu-img bitmap --add disk since`)
	if n := stream(t, "full", "", 0); n > 22<<20 {
		t.Errorf("the full file has %d bytes", n)
	}
	run(t, `qemu-img compare disk full
		qemu-io -t unsafe -c 'write -P 4 1M 100' -c 'write -z -u 512M 2M' -c 'write -P 5 3G 70k' disk`)
	if n := stream(t, "next", "since", 0); n != (4+3+3)*cluster {
		t.Errorf("the incremental file has %d clusters", n/cluster)
	}
	run(t, "qemu-img rebase -u -b full -F qcow2 next; qemu-img compare disk next")
}

func TestZerosAreFoundOnTheHostWithinTheRoom(t *testing.T) {
	var writes strings.Builder
	for n := range 8 { // These chunks begin with zeros.
		fmt.Fprintf(&writes, " -c 'write -P 2 %d 1'", (33+n)<<20-1)
	}
	prepare(t, "dd if=/dev/zero of=raw bs=1048576 count=48; qemu-io -t unsafe -f raw -c 'write -P 1 1M 1M' raw"+
		writes.String())
	for room, want := range map[int64]int64{0: 48, 4 << 20: 17, 1 << 30: 9} {
		run(t, "qemu-img create -f qcow2 -b raw -F raw disk")
		n := stream(t, "full", "", room)
		run(t, "qemu-img compare raw full")
		overlay, err := os.Stat("disk")
		must(t, err)
		if n>>20 > want || overlay.Size() > room+4*cluster {
			t.Errorf("with room for %d bytes, %d are taken and the file has %d", room, overlay.Size(), n)
		}
	}
}

// breakingDisk fails one read, and leaves the buffers as they are.
type breakingDisk struct{ left atomic.Int64 }

func (d *breakingDisk) ReadAt(p []byte, _ int64) (int, error) {
	if d.left.Add(-1) == 0 {
		return 0, nbd.ErrFailed
	}
	return len(p), nil
}

func fullLayout(size int64) *Layout {
	l := NewLayout(size)
	for n := range size / cluster {
		l.data.add(n)
	}
	return l
}

func TestAnyFailedReadFailsTheFile(t *testing.T) {
	for _, nth := range []int64{1, 20, 40} {
		var d breakingDisk
		d.left.Store(nth)
		if err := fullLayout(40*chunk).Write(io.Discard, &d, nil); !errors.Is(err, nbd.ErrFailed) {
			t.Errorf("read %d: %v", nth, err)
		}
		var compared breakingDisk
		compared.left.Store(nth)
		err := fullLayout(40*chunk).LimitToDifferences(&compared, withZeros(40*chunk), 0, 40*chunk)
		if !errors.Is(err, nbd.ErrFailed) {
			t.Errorf("read %d of a comparison: %v", nth, err)
		}
	}
}

// TestRefcountsOfLargeFiles writes only the tables, of files on both sides of a further refcount block.
func TestRefcountsOfLargeFiles(t *testing.T) {
	prepare(t, "")
	for _, clusters := range []int64{perBlock - 8, perBlock - 7, 3 * perBlock} {
		l, table := fullLayout(clusters*cluster), make([]byte, cluster)
		f, err := os.Create("file")
		must(t, err)
		must(t, l.writeHead(f, l.arrange()))
		for n, at := int64(0), l.arrange().tables; n < int64(len(l.data)); n, at = n+1, at+l.clustersOf(n) {
			l.encodeTable(table, n, at)
			_, err := f.WriteAt(table, at*cluster)
			must(t, err)
		}
		must(t, errors.Join(f.Truncate(l.Length()), f.Close()))
		run(t, "qemu-img check file")
	}
}
