package reconcile

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHungFolderIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var looks folderLooks
		back, began := make(chan struct{}), time.Now()
		answers := func(folder string, look func()) bool { return looks.run(t.Context(), folder, time.Second, look) }
		if answers("nas", func() { <-back }) || answers("nas", func() { t.Error("a second look was begun") }) {
			t.Error("the folder that hangs has answered")
		}
		if !answers("local", func() {}) || time.Since(began) != time.Second {
			t.Errorf("another folder has failed, or the looks took %s", time.Since(began))
		}
		close(back)
		synctest.Wait()
		if !answers("nas", func() {}) {
			t.Error("the folder is back, and still counts as hung")
		}
	})
}
