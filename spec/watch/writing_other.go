//go:build !linux && !windows

package watch

// hasWriter always returns false, because macOS reserves file leases for programs with an entitlement from Apple.
func hasWriter(string) bool { return false }
