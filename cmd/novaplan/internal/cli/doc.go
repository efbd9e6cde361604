// Package cli connects a command to its user: streams and environment, messages, questions, signals, usage errors and
// exit codes. Begin with Context, which every command receives.
package cli
