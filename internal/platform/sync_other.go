//go:build !linux

package platform

// SyncData makes a file's content durable. Only Linux has a cheaper way than a full sync that is as safe.
func SyncData(f SyncFile) error { return f.Sync() }
