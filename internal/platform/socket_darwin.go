package platform

import "golang.org/x/sys/unix"

// aliasOf returns a short path of a folder.
func aliasOf(dir string) (alias string, release func(), err error) { return linkTo(dir) }

func peerCredentials(fd int) (uid, pid int, err error) {
	cred, err := unix.GetsockoptXucred(fd, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return 0, 0, err
	}
	pid, err = unix.GetsockoptInt(fd, unix.SOL_LOCAL, unix.LOCAL_PEERPID)
	return int(cred.Uid), pid, err
}
