package tooltest

import (
	"time"
	"unsafe"
)

// processStart has a monotonic reading, which no time from within a bubble has.
var processStart = time.Now()

// SteppedTime returns what time.Now gives on a machine whose wall clock is off: the monotonic reading stays true.
// Package time has no way to make that, so this edits the second word of a Time. TestSteppedTime pins its meaning.
func SteppedTime(now time.Time, offset time.Duration) time.Time {
	t := processStart.Add(now.Round(0).Add(offset).Sub(processStart))
	(*[2]int64)(unsafe.Pointer(&t))[1] -= int64(offset)
	return t
}
