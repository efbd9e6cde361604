package nbdserve

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// listen serves a disk until the test ends, and returns its URI.
func listen(t *testing.T, disk io.ReaderAt, size int64) string {
	if _, err := exec.LookPath("qemu-img"); err != nil {
		t.Skip("needs qemu-img, which make test installs")
	}
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() { _, _ = Serve(conn, disk, size), conn.Close() }()
		}
	}()
	return "nbd+unix:///?socket=" + socket
}

func TestQEMUReadsAndCannotWrite(t *testing.T) {
	data, file := make([]byte, 5<<20+512), filepath.Join(t.TempDir(), "copy")
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	uri := listen(t, bytes.NewReader(data), int64(len(data)))
	if out, err := exec.Command("qemu-img", "convert", "-f", "raw", uri, file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got, _ := os.ReadFile(file); !bytes.Equal(got, data) {
		t.Error("the copy differs")
	}
	if exec.Command("qemu-io", "-f", "raw", "-c", "write 0 512", uri).Run() == nil {
		t.Error("a write succeeds")
	}
}

func TestFailedReadIsAnIOError(t *testing.T) {
	uri := listen(t, bytes.NewReader(make([]byte, 1<<20)), 2<<20)
	out, _ := exec.Command("qemu-io", "-r", "-f", "raw", "-c", "read 512k 1M", "-c", "read 0 512", uri).CombinedOutput()
	if !strings.Contains(string(out), "Input/output error") || !strings.Contains(string(out), "read 512/512") {
		t.Errorf("qemu-io says %s", out)
	}
}

func FuzzServe(f *testing.F) {
	const open = "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01\x00\x00\x00\x00"
	f.Add([]byte(open + "\x25\x60\x95\x13\x00\x00\x00\x00cookie..\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		var answer bytes.Buffer
		_ = Serve(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(sent), &answer}, strings.NewReader("disk secret"), 4)
		if bytes.Contains(answer.Bytes(), []byte("secret")) && !bytes.Contains(sent, []byte("secret")) {
			t.Error("it serves what lies beyond the disk")
		}
	})
}
