package transfer

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadsShareOneRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared, begun := NewThrottle(), time.Now()
		var uploads sync.WaitGroup
		uploads.Go(func() { throttle(shared, uploadRate) })
		uploads.Go(func() { throttle(shared, uploadRate+unthrottled) })
		if uploads.Wait(); time.Since(begun) != 2*time.Second {
			t.Errorf("they took %s", time.Since(begun))
		}
	})
}
