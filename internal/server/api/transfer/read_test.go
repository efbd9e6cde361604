package transfer

import (
	"strings"
	"testing"
)

func TestALimitIsNeverShownAsZero(t *testing.T) {
	for limit, want := range map[int64]string{4 << 10: " 4 KiB ", 1 << 20: " 1 MiB ", 64 << 20: " 64 MiB "} {
		if got := tooLargeError("a request", limit).Error(); !strings.Contains(got, want) {
			t.Errorf("%d bytes: %s", limit, got)
		}
	}
}
