package takeover

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// With default times, a takeover outwaits the retry of a frozen instance's operation, but doesn't wait forever.
func TestLockFrozenWaitsForAWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var frozen sync.RWMutex
		env := Env{Frozen: &frozen}
		frozen.RLock()
		time.AfterFunc(time.Minute, frozen.RUnlock)
		unlock, err := env.lockFrozen(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		unlock()

		frozen.RLock()
		defer frozen.RUnlock()
		if _, err := env.lockFrozen(t.Context()); err == nil {
			t.Error("got the lock while a worker holds it")
		}
	})
}
