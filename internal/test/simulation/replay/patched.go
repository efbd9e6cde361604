//go:build replay

package replay

import "runtime"

// Seed sets the seed of the runtime.
func Seed(seed uint64) { runtime.ReplaySeed(seed) }

// Choices returns how many choices the scheduler has made. Two runs that have diverged soon differ in it.
func Choices() uint64 { return runtime.ReplayChoices() }
