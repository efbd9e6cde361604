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

// DialLocal connects to ListenLocal. Without a listener, the error is fs.ErrNotExist or ECONNREFUSED.
func DialLocal(ctx context.Context, path string) (net.Conn, error) {
	short, release := ShortSocketPath(path)
	defer release()
	if len(short) > maxSocketPath {
		if _, err := os.Stat(path); err != nil { // Report a missing socket rather than the length of its path.
			return nil, &net.OpError{Op: "dial", Net: "unix", Err: err}
		}
	}
	return new(net.Dialer).DialContext(ctx, "unix", short)
}

// maxSocketPath fits into the address of a socket: 104 bytes on macOS, 108 on Linux.
const maxSocketPath = 100

// ShortSocketPath returns an equivalent path that fits into a socket address and is valid until release is called. If
// that fails, it returns path unchanged.
func ShortSocketPath(path string) (short string, release func()) {
	if len(path) > maxSocketPath {
		if dir, release, err := aliasOf(filepath.Dir(path)); err == nil {
			return filepath.Join(dir, filepath.Base(path)), release
		}
	}
	return path, func() {}
}

// linkTo creates a symbolic link to dir in a private folder. It avoids TMPDIR, which on macOS takes up half of a socket
// address.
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
