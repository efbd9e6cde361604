package phrase

import (
	"fmt"
	"math"
	"strconv"
)

// Exact formats n in the largest unit that needs no rounding. The first unit is that of n, and each further one is
// 1024 times larger: Exact(4096, "MiB", "GiB") is "4GiB".
func Exact(n int64, units ...string) string {
	for n%1024 == 0 && len(units) > 1 {
		n, units = n/1024, units[1:]
	}
	return strconv.FormatInt(n, 10) + units[0]
}

// Size formats an amount of MiB exactly: "200 GiB", "1500 MiB".
func Size(mib int64) string { return Exact(mib, " MiB", " GiB") }

// Bytes formats a measured size to its significant figures: "512 B", "422 MiB", "1.2 GiB". A size that is only close to
// a small whole number keeps its decimal: "1.0 GiB".
func Bytes(n int64) string {
	value, unit := scale(float64(n), "B", "KiB", "MiB", "GiB", "TiB", "PiB")
	if value >= 9.95 || value == math.Trunc(value) {
		return fmt.Sprintf("%.0f %s", value, unit)
	}
	return fmt.Sprintf("%.1f %s", value, unit)
}

// RoughBytes formats a size for a plan. Unlike Bytes, it writes "1 KiB" at least, and never a decimal that is zero.
func RoughBytes(n int64) string {
	value, unit := scale(float64(max(n, 1024))/1024, "KiB", "MiB", "GiB", "TiB")
	if value >= 9.95 {
		value = math.Round(value)
	}
	return strconv.FormatFloat(math.Round(value*10)/10, 'f', -1, 64) + " " + unit
}

// scale converts a value in the first unit to the first unit in which it rounds to less than 1024.
func scale(value float64, units ...string) (float64, string) {
	for value >= 1023.5 && len(units) > 1 {
		value, units = value/1024, units[1:]
	}
	return value, units[0]
}
