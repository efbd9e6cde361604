// Package phrase words the counts, lists, sizes and times in messages, and finds the name that a user has mistyped.
// It is pure. No text depends on the locale or time zone, because a plan must be the same wherever it is computed.
package phrase
