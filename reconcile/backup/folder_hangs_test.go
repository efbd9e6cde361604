package backup

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// hungFile answers no call until it is closed.
type hungFile chan struct{}

func (f hungFile) Read(p []byte) (int, error) { return f.Write(p) }

func (f hungFile) Write([]byte) (int, error) {
	<-f
	return 0, io.ErrClosedPipe
}

func TestFolderThatHangsIsLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder, began := folderStore(t.TempDir()), time.Now()
		hung := make(hungFile)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		file := &awaitedFile{ctx: ctx, folder: folder, file: hung}
		if _, err := file.Write([]byte("x")); !errors.Is(err, ctx.Err()) || time.Since(began) != time.Minute+parting {
			t.Errorf("a cancelled write ends after %s: %v", time.Since(began), err)
		}

		file.ctx = t.Context()
		if _, err := file.Write([]byte("x")); err == nil {
			t.Error("a write that hangs succeeds")
		}
		began = time.Now()
		if err := folder.Delete(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), "doesn't answer") ||
			time.Since(began) > 0 {
			t.Errorf("the next call ends after %s: %v", time.Since(began), err)
		}

		var isCleaned atomic.Bool
		folder.cleanUp(t.Context(), func() error {
			isCleaned.Store(true)
			return nil
		})
		if synctest.Wait(); isCleaned.Load() {
			t.Error("the folder gets another call while it hangs")
		}

		close(hung)
		if synctest.Wait(); !isCleaned.Load() {
			t.Error("an unfinished file stays after the folder is back")
		}
		if err := folder.Delete(t.Context(), "a"); err != nil {
			t.Errorf("once the folder is back: %v", err)
		}
	})
}
