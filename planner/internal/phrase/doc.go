// Package phrase formats counts, lists, sizes and times for the messages of a plan. The text does not depend on the
// locale or time zone, because a plan must be the same wherever it is computed.
package phrase
