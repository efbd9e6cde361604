package cli

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

func TestFromFileReadsAgainOnlyAfterAChange(t *testing.T) {
	c, file, reads := &Context{Read: &sync.Map{}}, filepath.Join(t.TempDir(), "f"), 0
	for _, step := range []struct {
		text  string
		age   time.Duration
		reads int // by two calls
	}{{"a", time.Hour, 1}, {"b", time.Minute, 1}, {"c", -time.Hour, 2}} { // The last time may be given out again.
		at := time.Now().Add(-step.age)
		if os.WriteFile(file, []byte(step.text), 0o600) != nil || os.Chtimes(file, at, at) != nil {
			t.Fatal("the file can't be written")
		}
		reads = 0
		for range 2 {
			got := FromFile(c, file, func(path string) string {
				reads++
				text, _ := os.ReadFile(path)
				return string(text)
			})
			if got != step.text {
				t.Errorf("got %q, want %q", got, step.text)
			}
		}
		if reads != step.reads {
			t.Errorf("%q was read %d times, want %d", step.text, reads, step.reads)
		}
	}
}
