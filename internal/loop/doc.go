// Package loop has the building blocks of long-running loops: a cancellable Sleep, the growing Delay between retries,
// and a Backoff that schedules them. Package task runs such loops. Parallel bounds concurrent calls, and Locks
// serialises them by key.
package loop
