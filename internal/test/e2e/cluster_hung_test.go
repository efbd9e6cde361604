//go:build lab

package e2e

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

func (c *trio) hung() {
	c.t.Run("process", func(t *testing.T) {
		c := c.in(t)
		old := c.leader()
		others, _ := c.others(old)
		c.signal(old, syscall.SIGSTOP)
		defer c.signal(old, syscall.SIGCONT)
		now := c.replaced(old, others)
		c.writable()
		c.signal(old, syscall.SIGCONT)
		c.healthy()
		if got := c.leader(); got != now {
			t.Errorf("%s led, and now that %s is back, %s does", now.name, old.name, got.name)
		}
		c.sound(nil, onShared, onLocal)
	})
	c.t.Run("disk", func(t *testing.T) { c.in(t).frozen() })
}

// frozen freezes the leader's disk. The leader exits and another is elected. Once the disk is thawed, the old leader is
// restarted, as systemd would do, and becomes a follower.
func (c *trio) frozen() {
	old := c.member("gamma")
	others, _ := c.others(old)
	c.lead(old)
	begun := time.Now()
	old.disk.Freeze()
	thaw := sync.OnceFunc(old.disk.Thaw)
	defer thaw() // a process blocked on a frozen disk can't be killed
	// A leader notices with its next write.
	c.until("a write is acknowledged", func(ctx context.Context) error { return c.note(ctx, c.api, 1) })
	c.t.Logf("a write was acknowledged %v after the leader's disk froze", time.Since(begun).Round(10*time.Millisecond))
	c.replaced(old, others)
	c.apply()
	c.settled()
	thaw()
	err := old.process.Wait()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		c.t.Errorf("%s ended with %v, want exit code 1", old.name, err)
	}
	if log, err := os.ReadFile(old.log); err != nil || !strings.Contains(string(log), "the disk hangs: ending") {
		c.t.Errorf("%s doesn't say why it ended (%v):\n%s", old.name, err, log)
	}
	c.start(old)
	c.healthy()
	c.sound(nil, onShared, onLocal)
}
