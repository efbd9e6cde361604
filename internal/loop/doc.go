// Package loop has the building blocks of long-running loops: a cancellable Sleep, and a Backoff between retries.
// Package task runs such loops.
package loop
