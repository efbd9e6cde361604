// Package status describes a fleet by joining the record, a spec and an observation of the hosts. It does no I/O. Begin
// at Build; Census is the cheaper form for metrics, and Explain describes one instance.
package status
