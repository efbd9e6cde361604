//go:build linux

package labtest

import (
	_ "embed"
	"path/filepath"
	"strings"
	"testing"
)

//go:embed testdata/counter.s
var counterSource string

// CounterImage builds a qcow2 image whose guest starts in a tenth of the processor time of GuestImage's, and returns
// its path. The guest prints four Ticks a second, keeps its boot count and marker on its disk, and obeys the power
// button. It has no network, shell, hot-plug or UEFI, and reads no config drive. Its memory is nearly empty, so a test
// can't catch its migration in the middle.
func (l *Lab) CounterImage() string {
	l.t.Helper()
	return CounterImage(l.t)
}

// CounterImage is Lab.CounterImage for a test without a lab.
func CounterImage(t testing.TB) string {
	t.Helper()
	return buildCounter(t, counterSource)
}

// SlowCounterImage is CounterImage with one Tick and one write in five seconds. An emulated host pays for each letter.
func SlowCounterImage(t testing.TB) string {
	t.Helper()
	return buildCounter(t, strings.NewReplacer("$5, %cx", "$100, %cx", "$15, COUNT", "$0, COUNT").Replace(counterSource))
}

// DeafCounterImage is CounterImage with a guest that prints "pressed" for each press of the power button, and runs on.
func DeafCounterImage(t testing.TB) string {
	t.Helper()
	return buildCounter(t, ".set DEAF, 1\n"+counterSource)
}

func buildCounter(t testing.TB, source string) string {
	t.Helper()
	const build = `printf %s "$1" | as -o "$0.raw"
		objcopy -O binary -j .text "$0.raw"
		truncate -s 24M "$0.raw"
		qemu-img convert -f raw -O qcow2 "$0.raw" "$0"`
	image := filepath.Join(t.TempDir(), "counter.qcow2")
	if err := run(t.Context(), "sh", "-ec", build, image, source); err != nil {
		t.Fatal(err)
	}
	return image
}
