// Package loop has the building blocks of long-running loops: a cancellable Sleep, a Backoff between retries, and
// RunAll for loops that end together.
package loop
