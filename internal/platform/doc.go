// Package platform holds what Linux, macOS and Windows do differently: locks, renames, private files, local sockets,
// terminals, limits of processes and the numbers of errors. Each function has one contract, and a file for each system
// that needs its own way to keep it. Files that end in _unix.go are for both Linux and macOS.
package platform
