//go:build unix

package platform

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
)

// ListenLocal listens at a path of any length for processes of this user and of root.
func ListenLocal(path string) (net.Listener, error) {
	short, release := ShortSocketPath(path)
	socket, err := net.Listen("unix", short)
	if err != nil {
		release()
		return nil, err
	}
	l := &listener{Listener: socket, cleanUp: release} // The socket is removed by its short path.
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// DialLocal connects to ListenLocal. When nobody listens, the error is fs.ErrNotExist or ECONNREFUSED.
func DialLocal(ctx context.Context, path string) (net.Conn, error) {
	short, release := ShortSocketPath(path)
	defer release()
	if len(short) > maxSocketPath {
		if _, err := os.Stat(path); err != nil { // Otherwise only the length would be complained about.
			return nil, &net.OpError{Op: "dial", Net: "unix", Err: err}
		}
	}
	return new(net.Dialer).DialContext(ctx, "unix", short)
}

// maxSocketPath fits into the address of a socket: 104 bytes on macOS, 108 on Linux.
const maxSocketPath = 100

// ShortSocketPath returns a path of the same file that fits into a socket's address, and holds until release is called.
// Where there is none, it returns the path as it is.
func ShortSocketPath(path string) (short string, release func()) {
	if len(path) > maxSocketPath {
		if dir, release, err := aliasOf(filepath.Dir(path)); err == nil {
			return filepath.Join(dir, filepath.Base(path)), release
		}
	}
	return path, func() {}
}

// linkTo makes a symbolic link to a folder where nobody else can replace it. TMPDIR is no place for it: on macOS that
// takes half of an address.
func linkTo(dir string) (link string, release func(), err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", nil, err
	}
	private, err := os.MkdirTemp("/tmp", "novaplan-*")
	if err != nil {
		return "", nil, err
	}
	link = filepath.Join(private, "dir")
	if err := os.Symlink(dir, link); err != nil {
		return "", nil, errors.Join(err, os.Remove(private))
	}
	return link, func() { _, _ = os.Remove(link), os.Remove(private) }, nil
}

// PeerOf asks the kernel who connected.
func PeerOf(conn net.Conn) (Peer, error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return Peer{}, ErrNotLocal
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return Peer{}, err
	}
	var uid, pid int
	var refused error
	err = raw.Control(func(fd uintptr) { uid, pid, refused = peerCredentials(int(fd)) })
	if err := errors.Join(err, refused); err != nil {
		return Peer{}, err
	}
	return Peer{User: strconv.Itoa(uid), PID: pid, Trusted: trusted(uid, os.Getuid())}, nil
}

func trusted(uid, owner int) bool { return uid == 0 || uid == owner }
