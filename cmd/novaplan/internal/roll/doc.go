// Package roll drives rolling maintenance from the operator's machine. The record has the roll's progress, and the
// controller decides when a host is empty and when it is back. This package applies the plans in between, and runs the
// operator's command, which never reaches a server. Begin at [Run].
package roll
