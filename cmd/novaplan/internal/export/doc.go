// Package export has what the command line does for stacks that the API owns: [Run] turns one into a folder, and
// [Undelete] restores its servers.
package export
