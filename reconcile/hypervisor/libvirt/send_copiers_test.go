package libvirt

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestAComparisonGetsTimeToPrepare(t *testing.T) {
	for _, tc := range []struct {
		done, length int64
		stalled      bool
	}{{0, 4 << 40, false}, {0, 1 << 30, true}, {1, 4 << 40, true}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var s sending
			monitor := func(string) (string, error) {
				return fmt.Sprintf(`{"return":[{"id":"np-compare","status":"running","current-progress":%d}]}`, tc.done), nil
			}
			go func() { _ = s.awaitComparison(ctx, monitor, tc.length) }()
			time.Sleep(5 * time.Minute)
			if before := s.countAdvances(); (s.countAdvances() == before) != tc.stalled {
				t.Errorf("%+v: got the opposite", tc)
			}
		})
	}
}
