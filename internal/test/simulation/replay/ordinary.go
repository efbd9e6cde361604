//go:build !replay

package replay

// Seed does nothing on ordinary Go.
func Seed(uint64) {}

// Choices returns 0 on ordinary Go.
func Choices() uint64 { return 0 }
