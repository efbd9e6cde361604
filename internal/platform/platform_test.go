package platform

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// These tests hold on every system; `make test-platforms` runs them for Windows and arm64 too.

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tempDir is t.TempDir without its complaint that os.RemoveAll doesn't work in Wine 8.
func tempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "platform-*")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func open(t *testing.T, path, content string) *os.File {
	t.Helper()
	f, err := OpenMovable(path)
	check(t, err)
	t.Cleanup(func() { f.Close() })
	_, err = f.WriteString(content)
	check(t, err)
	return f
}

func wantContent(t *testing.T, path, want string) {
	t.Helper()
	f, err := OpenNonblocking(path)
	check(t, err)
	defer f.Close()
	if got, err := io.ReadAll(f); err != nil || string(got) != want {
		t.Errorf("%s holds %q, want %q: %v", path, got, want, err)
	}
}

func TestLock(t *testing.T) {
	path := filepath.Join(tempDir(t), "lock")
	a, b, c := open(t, path, "holder"), open(t, path, ""), open(t, path, "")
	check(t, TryLock(a))
	if err := TryLockShared(b); !errors.Is(err, ErrLocked) {
		t.Fatalf("a reader beside a writer: %v", err)
	}
	wantContent(t, path, "holder")
	check(t, errors.Join(Unlock(a), TryLockShared(a), TryLockShared(b)))
	if err := TryLock(c); !errors.Is(err, ErrLocked) {
		t.Fatalf("a writer beside readers: %v", err)
	}
	check(t, errors.Join(a.Close(), b.Close(), TryLock(c)))
}

func TestOpenFileKeepsItsIdentityWhenRenamed(t *testing.T) {
	dir := tempDir(t)
	from, to := filepath.Join(dir, "partial"), filepath.Join(dir, "whole")
	f := open(t, from, "image")
	id := IdentifyOpen(f)
	check(t, errors.Join(Rename(from, to), SyncDir(dir)))
	info, err := os.Stat(to)
	check(t, err)
	if now, other := Identify(to, info), IdentifyOpen(open(t, from, "")); now != id || other == id {
		t.Errorf("the file was %v and is %v, its successor is %v", id, now, other)
	}
	if path, err := PathOf(open(t, to, "")); err != nil || filepath.Base(path) != "whole" || Removed(f) {
		t.Errorf("at %q, removed: %v: %v", path, Removed(f), err)
	}
}

func TestSwap(t *testing.T) {
	path := filepath.Join(tempDir(t), "journal")
	f, err := Swap(open(t, path, "old"), open(t, path+".next", "new"), path)
	check(t, err)
	_, err = f.WriteString(" and more")
	check(t, errors.Join(err, f.Close()))
	wantContent(t, path, "new and more")
}

func TestPrivateFiles(t *testing.T) {
	dir := filepath.Join(tempDir(t), "a", "b")
	check(t, errors.Join(MkdirPrivate(dir), MkdirPrivate(dir)))
	key, err := CreatePrivate(dir, "key-*")
	check(t, err)
	info, err := key.Stat()
	check(t, errors.Join(err, key.Close()))
	if _, exposed := Exposed(key.Name(), info, 0o077); exposed || !Writable(dir) || !Writable(key.Name()) {
		t.Errorf("exposed: %v, or not writable", exposed)
	}
	share(t, key.Name())
	spool, err := CreateSpool(dir, "spool-*")
	check(t, err)
	check(t, spool.Close())
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("want only the key, got %v: %v", entries, err)
	}
	info, err = os.Stat(key.Name())
	check(t, err)
	if _, exposed := Exposed(key.Name(), info, 0o077); !exposed {
		t.Error("a key that everybody can read passes")
	}
}

func TestLocalSocketInDeepFolder(t *testing.T) {
	path := filepath.Join(tempDir(t), strings.Repeat("deep", 30), "sock")
	if _, err := DialLocal(t.Context(), path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a folder: %v", err)
	}
	check(t, MkdirPrivate(filepath.Dir(path)))
	l, err := ListenLocal(path)
	check(t, err)
	defer l.Close()
	runtime.GC() // A short path must not depend on something that is collected.
	go func() {
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			peer, err := PeerOf(conn)
			fmt.Fprint(conn, peer.PID, peer.Trusted, err)
		}
	}()
	conn, err := DialLocal(t.Context(), path)
	check(t, err)
	defer conn.Close()
	if got, err := io.ReadAll(conn); err != nil || string(got) != fmt.Sprint(os.Getpid(), true, nil) {
		t.Errorf("the listener saw %q: %v", got, err)
	}
	check(t, l.Close())
	if _, err := DialLocal(t.Context(), path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the listener: %v", err)
	}
}

func TestPipe(t *testing.T) {
	r, w, err := os.Pipe()
	check(t, err)
	defer w.Close()
	empty := Readable(r)
	_, err = w.WriteString("yes\n")
	if err != nil || empty || !Readable(r) {
		t.Errorf("readable when empty: %v, when filled: %v: %v", empty, Readable(r), err)
	}
	check(t, r.Close())
	if _, err := w.WriteString("more"); !IsErrno(err, syscall.EPIPE) || IsErrno(err, syscall.ENOSPC) {
		t.Errorf("writing to nobody: %v", err)
	}
}

func TestFiguresOfTheMachine(t *testing.T) {
	if memory, err := TotalMemory(); err != nil || memory < 64<<20 || memory > 1<<46 {
		t.Errorf("%d bytes of memory: %v", memory, err)
	}
	dir := tempDir(t)
	if free, err := FreeSpace(dir); err != nil || free <= 0 {
		t.Errorf("%d bytes are free: %v", free, err)
	}
	if at := ChangedAt(dir); at.Year() < 2000 || !ChangedAt(filepath.Join(dir, "missing")).IsZero() {
		t.Errorf("changed at %v", at)
	}
}
