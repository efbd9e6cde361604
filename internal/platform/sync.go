package platform

import "syscall"

// SyncFile is an *os.File, or a type that embeds one.
type SyncFile interface {
	syscall.Conn
	Sync() error
}
