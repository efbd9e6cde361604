//go:build unix

package platform

import "syscall"

func posixErrno(errno syscall.Errno) syscall.Errno { return errno }
