//go:build !linux && !windows

package watch

// hasWriter can't know: macOS keeps leases on files for programs that Apple has entitled.
func hasWriter(string) bool { return false }
