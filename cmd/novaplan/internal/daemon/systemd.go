package daemon

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// notifier reports the state of the service to systemd; see sd_notify(3). Without systemd it does nothing.
type notifier struct {
	socket   string
	watchdog time.Duration // 0 if the watchdog is disabled
}

func newNotifier() notifier {
	n := notifier{socket: os.Getenv("NOTIFY_SOCKET")}
	if rest, ok := strings.CutPrefix(n.socket, "@"); ok { // an abstract socket
		n.socket = "\x00" + rest
	}
	pid := os.Getenv("WATCHDOG_PID")
	usec, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	if err == nil && usec > 0 && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		n.watchdog = time.Duration(usec) * time.Microsecond
	}
	return n
}

// send sends a message such as READY=1. Errors are ignored, because they do not affect the service.
func (n notifier) send(format string, args ...any) {
	if n.socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: n.socket, Net: "unixgram"})
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = fmt.Fprintf(conn, format, args...)
}

// closeAllowance is how long a server may take to end once its grace is over.
const closeAllowance = time.Minute

// extendStop keeps systemd from killing the service during a grace that is longer than the unit's TimeoutStopSec.
func (n notifier) extendStop(grace time.Duration) {
	n.send("EXTEND_TIMEOUT_USEC=%d", (grace + closeAllowance).Microseconds())
}

// feedWatchdog notifies the watchdog twice per interval while alive returns true, until ctx ends.
func (n notifier) feedWatchdog(ctx context.Context, alive func() bool) {
	if n.watchdog == 0 {
		return
	}
	tick := time.NewTicker(n.watchdog / 2)
	defer tick.Stop()
	for {
		if alive() {
			n.send("WATCHDOG=1")
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
