package transport

import (
	"net"
	"sync"
)

// halfOpenLimiter limits the number of half-open connections, in total and per address, so that a client that connects
// and stays silent can't lock others out.
type halfOpenLimiter struct {
	limit, perHost int

	mu    sync.Mutex
	total int
	hosts map[string]int
	full  bool // a connection was refused since total was last zero
}

func newHalfOpenLimiter(limit, perHost int) *halfOpenLimiter {
	return &halfOpenLimiter{limit: limit, perHost: perHost, hosts: map[string]int{}}
}

// acquire admits a connection and returns the function that releases it, or nil if a limit is reached. first is true
// for the first refusal since there were no half-open connections.
func (l *halfOpenLimiter) acquire(from net.Addr) (release func(), first bool) {
	host := hostOf(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= l.limit || host != "" && l.hosts[host] >= l.perHost {
		first, l.full = !l.full, true
		return nil, first
	}
	l.total++
	if host != "" {
		l.hosts[host]++
	}
	return func() { l.release(host) }, false
}

func (l *halfOpenLimiter) release(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.total == 0 {
		l.full = false
	}
	if host == "" {
		return
	}
	l.hosts[host]--
	if l.hosts[host] == 0 {
		delete(l.hosts, host)
	}
}

func (l *halfOpenLimiter) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// hostOf returns the address under which a connection is counted. It returns "" for loopback, which all local programs
// share.
func hostOf(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok || tcp.IP.IsLoopback() {
		return ""
	}
	return tcp.IP.String()
}
