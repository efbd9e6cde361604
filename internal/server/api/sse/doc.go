// Package sse writes the API's server-sent events. Stream encodes them, and Batch thins out the progress of large
// applies.
package sse
