// Package tokenuse writes to the record when each token was last used, in batches and outside the path of requests.
// Begin with Recorder.
package tokenuse
