package budget

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueueIsFairAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue("trials", 1)
		entered := make(chan string, 4)
		for _, caller := range []string{"a", "a", "a", "b"} {
			go func() {
				if leave, err := q.Enter(t.Context(), caller); err == nil {
					entered <- caller
					time.Sleep(time.Second)
					leave()
				}
			}()
			synctest.Wait()
		}
		if order := <-entered + <-entered + <-entered + <-entered; order != "abaa" {
			t.Errorf("order %s", order)
		}
		leave, _ := q.Enter(t.Context(), "a")
		for caller, want := range map[string]string{"a": "your earlier trials", "b": "other users' trials"} {
			if _, err := q.Enter(t.Context(), caller); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", caller, err, want)
			}
		}
		leave()
		if _, err := q.Enter(t.Context(), "b"); err != nil {
			t.Errorf("after a refusal: %v", err)
		}
	})
}
