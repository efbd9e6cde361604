//go:build unix

package platform

import "golang.org/x/sys/unix"

// CheckWritable returns why this process can't create files in a folder, as far as that shows without trying.
func CheckWritable(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }
