//go:build !linux && !darwin

package platform

import "os"

// NextData returns the rest of a file of that size, because no holes are known on this system.
func NextData(_ *os.File, offset, size int64) (begin, end int64) { return offset, size }
