// Package platform hides the differences between Linux, macOS and Windows: locks, renames, private files, local
// sockets, terminals, process limits and error numbers.
//
// Each function has one contract, and an implementation for each system that needs its own. Files ending in _unix.go
// serve both Linux and macOS.
package platform
