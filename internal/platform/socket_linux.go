package platform

import (
	"os"

	"golang.org/x/sys/unix"
)

// aliasOf returns a short path to a folder. It prefers a descriptor path, which leaves nothing behind if the process is
// killed.
func aliasOf(dir string) (alias string, release func(), err error) {
	if _, err := os.Stat("/proc/self/fd"); err != nil {
		return linkTo(dir)
	}
	f, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	return descriptorPath(f), func() { _ = f.Close() }, nil
}

func peerCredentials(fd int) (uid, pid int, err error) {
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, 0, err
	}
	return int(cred.Uid), int(cred.Pid), nil
}
