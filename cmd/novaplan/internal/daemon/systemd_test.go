package daemon

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestNotify(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "30000000")
	t.Setenv("WATCHDOG_PID", fmt.Sprint(os.Getpid()))
	n := newNotifier()
	n.send("READY=1\nSTATUS=%s", "ready")
	got := make([]byte, 100)
	size, err := socket.Read(got)
	if err != nil || string(got[:size]) != "READY=1\nSTATUS=ready" || n.watchdog != 30*time.Second {
		t.Errorf("%q, %v, watchdog %v", got[:size], err, n.watchdog)
	}
	t.Setenv("WATCHDOG_PID", "1")
	if n := newNotifier(); n.watchdog != 0 {
		t.Error("the watchdog of another process was taken for ours")
	}
}

// TestWatchdogBites feeds the watchdog twice in each of its intervals while the server is alive, and not afterwards.
func TestWatchdogBites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	n := notifier{socket: path, watchdog: 20 * time.Second}
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 59*time.Second)
		defer cancel()
		n.feedWatchdog(ctx, func() bool { return time.Since(begun) < 25*time.Second })
	})
	n.send("END")
	var got []string
	for text := make([]byte, 100); len(got) == 0 || got[len(got)-1] != "END"; {
		size, err := socket.Read(text)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(text[:size]))
	}
	// at 0, 10 and 20 s
	if diff := cmp.Diff([]string{"WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1", "END"}, got); diff != "" {
		t.Error(diff)
	}
}
